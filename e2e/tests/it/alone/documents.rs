use std::{
    env, fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use e2e::{command, operator, scenario::Scenario, store};

/// All commands of one document together. The quickstart waits for up to a minute until its first backup is due, and the page on
/// disaster recovery loses a cluster three times.
const LIMIT: &str = "900s";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The blocks of commands in a document, in order.
fn blocks(text: &str) -> impl Iterator<Item = &str> {
    let ends = text.split("```console\n").skip(1);
    ends.filter_map(|rest| rest.split_once("\n```")).map(|(block, _)| block)
}

#[test]
fn the_readmes_session_goes_as_recorded() {
    goes_as_recorded("readme", "README.md");
}

#[test]
fn the_session_of_operations_goes_as_recorded() {
    goes_as_recorded("session", "operator/docs/operations.md");
}

/// Each command of a document's session prints what stands below it. With `UPDATE_DOCS` the session is recorded anew.
fn goes_as_recorded(name: &str, document: &str) {
    Scenario::run(name, async |scenario| {
        operator::install(&scenario.context).await?;
        let path = root().join(document);
        let text = fs::read_to_string(&path).with_context(|| format!("read {document}"))?;
        let recorded = blocks(&text).next().context("the document has a session")?;
        let checkout = Checkout::new(scenario).await?;
        let mut session = Vec::new();
        for command in recorded.lines().filter_map(|line| line.strip_prefix("$ ")) {
            let printed = checkout.run(command).await?;
            session.push(format!("$ {command}"));
            session.extend(printed.lines().map(|line| line.trim_end().to_owned()));
        }
        let session = session.join("\n");
        if env::var_os("UPDATE_DOCS").is_some() {
            fs::write(&path, text.replace(recorded, &session))
                .with_context(|| format!("write {document}"))?;
        } else {
            let same = lasting(recorded).eq(lasting(&session));
            ensure!(same, "it goes otherwise; record it anew with UPDATE_DOCS=1:\n{session}");
        }
        Ok(())
    });
}

/// The words of a session that are the same each time: all but ages, such as `24s`.
fn lasting(session: &str) -> impl Iterator<Item = &str> {
    let is_unit = |letter: char| "smhd".contains(letter);
    let is_age = move |word: &str| {
        word.starts_with(|letter: char| letter.is_ascii_digit())
            && word.ends_with(is_unit)
            && word.chars().all(|letter| letter.is_ascii_digit() || is_unit(letter))
    };
    session.split_whitespace().filter(move |word| !is_age(word))
}

#[test]
fn the_quickstart_leads_to_a_restored_cluster() {
    replay("quickstart", "operator/docs/quickstart.md", |printed| {
        ["core-0", "OK", "Succeeded", "core-restored condition met"].iter().all(|part| printed.contains(part))
    });
}

#[test]
fn the_data_survives_each_of_the_disasters_that_are_to_be_practised() {
    replay("disaster", "operator/docs/disaster-recovery.md", |printed| {
        printed.matches("greeting\nhello\n").count() == 3
    });
}

/// Runs the commands of a document as they stand, by bash in a checkout, one after the other. They wait as long as a reader
/// should have to, which holds where nothing else is tested beside them.
fn replay(name: &str, document: &str, is_right: impl Fn(&str) -> bool) {
    Scenario::run(name, async |scenario| {
        operator::install(&scenario.context).await?;
        store::start(scenario).await?;
        let text = fs::read_to_string(root().join(document)).with_context(|| format!("read {document}"))?;
        let commands: Vec<&str> = blocks(&text).collect();
        let printed = Checkout::new(scenario).await?.run(&commands.join("\n")).await?;
        ensure!(is_right(&printed), "the commands of {document} print something else:\n{printed}");
        Ok(())
    });
}

/// A folder that looks like a checkout, and a kubeconfig whose current context is the scenario's namespace.
struct Checkout {
    folder: PathBuf,
    kubeconfig: PathBuf,
}

impl Checkout {
    async fn new(scenario: &Scenario) -> Result<Self> {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(&scenario.namespace);
        // What an earlier run left, if it did.
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).context("make a folder")?;
        for part in ["kind", "charts"] {
            let original = root().join(part).canonicalize()?;
            std::os::unix::fs::symlink(original, folder.join(part)).context("link a part of the checkout")?;
        }
        let kubeconfig = folder.join("kubeconfig");
        let view = ["config", "view", "--raw", "--minify", "--context", &scenario.context];
        fs::write(&kubeconfig, command::run("kubectl", view).await?).context("write a kubeconfig")?;
        let checkout = Self { folder, kubeconfig };
        let namespace = format!("kubectl config set-context --current --namespace={}", scenario.namespace);
        checkout.run(&namespace).await?;
        Ok(checkout)
    }

    async fn run(&self, commands: &str) -> Result<String> {
        // What is started in the background ends with the commands.
        let script = format!(
            "set -euo pipefail\ncd {}\nexport KUBECONFIG={} PATH={}:$PATH\n\
             trap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n\
             export AWS_ACCESS_KEY_ID=test-access AWS_SECRET_ACCESS_KEY=test-secret\n{commands}\n",
            self.folder.display(),
            self.kubeconfig.display(),
            command::built()?.display(),
        );
        command::run("timeout", [LIMIT, "bash", "-c", &script]).await
    }
}
