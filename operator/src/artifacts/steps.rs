//! What the scripts in `kind/` tell the person who waits for them.

use std::process::Command;

use super::repository;

#[test]
fn a_step_says_how_long_it_took_when_it_last_succeeded() {
    for way in ["step", "quiet"] {
        let cache = tempfile::tempdir().unwrap();
        let said = |command: &str| {
            let script = format!("set -euo pipefail; . kind/lib.sh; {way} 'a/b c' {command}");
            let mut bash = Command::new("bash");
            bash.args(["-c", &script]).current_dir(repository()).env("KVNODE_CACHE", cache.path());
            String::from_utf8(bash.output().unwrap().stderr).unwrap()
        };
        said("false");
        let first = said("sleep 0.2");
        assert!(!first.contains("last time"), "{first}");
        let (_, took) = first.trim_end().split_once("done in ").unwrap();
        let second = said("true");
        assert!(second.contains(&format!("a/b c (last time {took})\n")), "{first}{second}");
    }
}
