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

#[test]
fn a_step_beside_the_others_gives_way_and_ends_with_all_that_it_began() {
    let cache = tempfile::tempdir().unwrap();
    let script = r#"
        set -euo pipefail; . kind/lib.sh
        beside 19 'a b' bash -c 'sleep 600 & echo "$(nice) $1 $!"; wait' - 'two words'
        wait_for 'the step to begin' 60 test -s "$(log_of 'a b')"
        read -r niceness first second child <"$(log_of 'a b')"
        end_beside
        wait_for 'its child to end' 60 test ! -e "/proc/$child/exe"
        echo "$niceness $first $second ${#BESIDE[@]}"
    "#;
    let mut bash = Command::new("bash");
    let output = bash
        .args(["-c", script])
        .current_dir(repository())
        .env("KVNODE_CACHE", cache.path())
        .output()
        .unwrap();
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        "19 two words 0\n",
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}
