//! Plants the bugs of `mutants/*.txt` one by one in a copy of the newest commit, runs up to a thousand seeds on each, and tells
//! which seed notices it, if any. With arguments it plants only the bugs whose names hold one of them. Each verdict goes
//! into `kvnode/docs/mutants.md` at once; the lines of the other bugs stay as they are.

use std::{
    error::Error,
    fs,
    os::unix::process::ExitStatusExt,
    path::{Path, PathBuf},
    process::{Command, ExitCode, Stdio},
    time::Instant,
};

use kvnode_sim::{ENOUGH_SEEDS, Mutant};

/// If the seeds compute for longer, the bug keeps a run from ending. That counts as noticed. The time of the clock would count a
/// busy machine as well.
const LIMIT_CPU_SECONDS: u32 = 400;

/// The signal that ends the run then, `SIGXCPU`.
const TOOK_TOO_LONG: i32 = 24;

/// What is kept of the words with which a seed fails.
const VERDICT_CHARACTERS: usize = 160;

const PAGE: &str = "kvnode/docs/mutants.md";

const HEAD: &str = "# Bugs that the simulation notices

`make mutants` plants [these bugs](../sim/mutants) one by one, runs up to a thousand seeds on each, and writes this page. A number
in brackets is the issue in which etcd had that bug. Seeds run side by side, so an earlier one may notice the bug as well.

| bug | noticed by |
|---|---|
";

/// A copy of the repository to plant bugs in, and where it is built, which stays for the next time.
struct Garden {
    copy: PathBuf,
    build: PathBuf,
}

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize()?;
    let wanted: Vec<String> = std::env::args().skip(1).collect();
    let is_wanted =
        |mutant: &Mutant| wanted.is_empty() || wanted.iter().any(|word| mutant.name.contains(word));
    let all = Mutant::all(&root)?;
    let mutants: Vec<&Mutant> = all.iter().filter(|mutant| is_wanted(mutant)).collect();
    let garden = Garden { copy: root.join("target/mutants/copy"), build: root.join("target/mutants/build") };
    let git = || {
        let mut git = Command::new("git");
        git.current_dir(&root).arg("worktree").stdout(Stdio::null()).stderr(Stdio::null());
        git
    };
    // An interrupted run left its copy.
    git().args(["remove", "--force"]).arg(&garden.copy).status()?;
    if !git().args(["add", "--force", "--detach"]).arg(&garden.copy).status()?.success() {
        return Err("git made no copy of the newest commit".into());
    }
    // Otherwise every bug would count as noticed.
    if !garden.build()? {
        return Err("the newest commit does not compile".into());
    }
    if let Some(what) = garden.run()? {
        return Err(format!("the seeds fail before any bug is planted: {what}").into());
    }
    println!("{:>5} {:>5}  {:<80} NOTICED BY", "BUILD", "RUN", "BUG");
    let mut survivors = 0;
    for mutant in &mutants {
        let verdict = garden.plant(mutant)?;
        survivors += u32::from(verdict.is_err());
        record(&root.join(PAGE), &all, mutant, &verdict.unwrap_or_else(|why| format!("**{why}**")))?;
    }
    git().args(["remove", "--force"]).arg(&garden.copy).status()?;
    println!("{} bugs were planted, {survivors} of them were not noticed", mutants.len());
    Ok(if survivors == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Writes the page anew, with this verdict on one bug.
fn record(path: &Path, all: &[Mutant], planted: &Mutant, verdict: &str) -> Result<(), Box<dyn Error>> {
    let before = fs::read_to_string(path).unwrap_or_default();
    let line = |mutant: &Mutant| {
        let head = format!("| {} | ", mutant.name);
        match before.lines().find(|line| line.starts_with(&head)) {
            _ if mutant == planted => format!("{head}{} |\n", verdict.replace(['|', '`', '<', '['], " ")),
            Some(line) => format!("{line}\n"),
            None => format!("{head}*not run yet* |\n"),
        }
    };
    Ok(fs::write(path, HEAD.to_owned() + &all.iter().map(line).collect::<String>())?)
}

/// What notices a bug, or why nothing does.
type Verdict = Result<String, &'static str>;

impl Garden {
    fn plant(&self, mutant: &Mutant) -> Result<Verdict, Box<dyn Error>> {
        let path = self.copy.join(&mutant.file);
        let before = fs::read_to_string(&path)?;
        let planted =
            mutant.plant(&self.copy)?.ok_or_else(|| format!("{:?} does not fit any more", mutant.name))?;
        fs::write(&path, planted)?;
        let began = Instant::now();
        let is_built = self.build()?;
        fs::write(&path, before)?;
        let (built, began) = (began.elapsed().as_secs(), Instant::now());
        // A bug that does not compile says nothing about the seeds.
        let verdict = if is_built { self.run()?.ok_or("SURVIVED") } else { Err("DOES NOT COMPILE") };
        let told = verdict.as_deref().unwrap_or_else(|why| why);
        println!("{built:>4}s {:>4}s  {:<80} {told}", began.elapsed().as_secs(), mutant.name);
        Ok(verdict)
    }

    /// Without data for a debugger, which takes long to link.
    fn build(&self) -> Result<bool, Box<dyn Error>> {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args(["build", "--quiet", "--locked", "-p", "kvnode-sim", "--example", "storm"]);
        cargo.args(["--config", "profile.dev.debug=false", "--target-dir"]).arg(&self.build);
        Ok(cargo.current_dir(&self.copy).status()?.success())
    }

    /// What the first seed says that notices the bug; `None` if no seed does.
    fn run(&self) -> Result<Option<String>, Box<dyn Error>> {
        let mut storm = Command::new("prlimit");
        storm
            .arg(format!("--cpu={LIMIT_CPU_SECONDS}:"))
            .arg("--core=0")
            .arg(self.build.join("debug/examples/storm"));
        let output = storm.arg("0").arg(ENOUGH_SEEDS.to_string()).output()?;
        let told = String::from_utf8_lossy(&output.stderr);
        let seed = told.lines().rfind(|line| line.starts_with("seed "));
        let what = seed.or(told.lines().next_back()).unwrap_or("a run that ended without a word");
        Ok(match output.status.signal() {
            _ if output.status.success() => None,
            Some(TOOK_TOO_LONG) => Some(format!("not done after {LIMIT_CPU_SECONDS} s of computing")),
            _ => Some(shortened(what)),
        })
    }
}

/// The beginning of a text, in whole words: a test of the documents takes half a name for one that does not exist.
fn shortened(text: &str) -> String {
    let head: String = text.chars().take(VERDICT_CHARACTERS).collect();
    match head.rsplit_once(' ') {
        Some((words, _)) if head.chars().count() == VERDICT_CHARACTERS => format!("{words} ..."),
        _ => head,
    }
}
