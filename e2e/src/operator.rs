//! Installing and removing the operator the way its users do: by Helm.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use tokio::sync::OnceCell;

use crate::command;

/// Helm release and namespace of the operator under test.
pub const RELEASE: &str = "kvnode-operator";
/// Where the operator lives.
pub const NAMESPACE: &str = "kvnode-system";

/// Environment variables that name the images under test, as `repository:tag`.
const OPERATOR_IMAGE: &str = "KVNODE_OPERATOR_IMAGE";
const MEMBER_IMAGE: &str = "KVNODE_IMAGE";
/// The members' next image: the same program under another name.
pub const NEXT_MEMBER_IMAGE: &str = "KVNODE_NEXT_IMAGE";

fn chart() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../charts/kvnode-operator")
}

/// The image that an environment variable names, as `repository:tag`.
pub fn image_named(variable: &str) -> Result<String> {
    std::env::var(variable).with_context(|| format!("{variable} names no image: run `make test`, or set it"))
}

fn image(variable: &str) -> Result<(String, String)> {
    let image = image_named(variable)?;
    let (repository, tag) =
        image.rsplit_once(':').with_context(|| format!("{variable}={image} has no tag"))?;
    Ok((repository.to_owned(), tag.to_owned()))
}

static INSTALLED: OnceCell<()> = OnceCell::const_new();

/// Makes sure, once in this run, that the operator under test is installed and runs.
pub async fn install(context: &str) -> Result<()> {
    INSTALLED.get_or_try_init(|| install_again(context)).await?;
    Ok(())
}

/// Another release, beside the one under test.
const SECOND_RELEASE: &str = "kvnode-second";
/// Where that one lives.
const SECOND_NAMESPACE: &str = "kvnode-second";

/// Installs the operator, or upgrades it to the images under test, and waits until it runs.
pub async fn install_again(context: &str) -> Result<()> {
    install_release(context, RELEASE, NAMESPACE, MEMBER_IMAGE, &[]).await
}

/// Like [`install_again`], with the members' next image: what an upgrade of the operator brings.
pub async fn install_with_next_member(context: &str) -> Result<()> {
    install_release(context, RELEASE, NAMESPACE, NEXT_MEMBER_IMAGE, &[]).await
}

/// Like [`install_again`], with the policy that keeps clusters from being taken apart by mistake.
pub async fn install_with_protection(context: &str) -> Result<()> {
    let protects = "admissionPolicy.protectMembers=true";
    install_release(context, RELEASE, NAMESPACE, MEMBER_IMAGE, &[protects]).await
}

/// Like [`install_again`], for one namespace only.
pub async fn install_limited(context: &str, watched: &str) -> Result<()> {
    let watch = format!("watchNamespaces={{{watched}}}");
    install_release(context, RELEASE, NAMESPACE, MEMBER_IMAGE, &[&watch]).await
}

/// Installs a second release, which looks after one namespace and leaves the definitions to the first.
pub async fn install_second(context: &str, watched: &str) -> Result<()> {
    let watch = format!("watchNamespaces={{{watched}}}");
    let values = [watch.as_str(), "crds.enabled=false"];
    install_release(context, SECOND_RELEASE, SECOND_NAMESPACE, MEMBER_IMAGE, &values).await
}

/// Uninstalls the second release.
pub async fn uninstall_second(context: &str) -> Result<()> {
    uninstall_release(context, SECOND_RELEASE, SECOND_NAMESPACE).await
}

async fn install_release(
    context: &str,
    release: &str,
    namespace: &str,
    member_image: &str,
    values: &[&str],
) -> Result<()> {
    let (operator, operator_tag) = image(OPERATOR_IMAGE)?;
    let (member, member_tag) = image(member_image)?;
    let chart = chart();
    let chart = chart.to_str().context("the chart's path is UTF-8")?;
    let mut args: Vec<String> =
        ["upgrade", "--install", release, chart, "--kube-context", context, "--namespace", namespace]
            .map(str::to_owned)
            .into();
    args.extend(["--create-namespace", "--wait", "--timeout", "180s"].map(str::to_owned));
    for (value, setting) in [
        ("image.repository", &operator),
        ("image.tag", &operator_tag),
        ("memberImage.repository", &member),
        ("memberImage.tag", &member_tag),
    ] {
        args.extend(["--set-string".to_owned(), format!("{value}={setting}")]);
    }
    args.extend(
        ["--set-string", "image.registry=", "--set-string", "memberImage.registry="].map(str::to_owned),
    );
    args.extend(values.iter().flat_map(|value| ["--set".to_owned(), (*value).to_owned()]));
    command::run("helm", args).await.with_context(|| format!("install release {release}"))?;
    Ok(())
}

/// Uninstalls the operator.
pub async fn uninstall(context: &str) -> Result<()> {
    uninstall_release(context, RELEASE, NAMESPACE).await
}

async fn uninstall_release(context: &str, release: &str, namespace: &str) -> Result<()> {
    let args = ["uninstall", release, "--kube-context", context, "--namespace", namespace, "--wait"];
    command::run("helm", args).await.with_context(|| format!("uninstall release {release}"))?;
    Ok(())
}
