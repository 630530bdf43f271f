//! Which version of etcd the members stand for, and whether they may go to the one that is asked for.
//!
//! Members of two minor versions that follow on each other work together, and the newer one takes over the data. Once all members
//! are of the newer one, the older one can read that data only after a downgrade (`downgrade`). So a cluster goes on by one minor
//! version at a time, and back by one.

use std::fmt;

use crate::observed::{Observed, serving_members};
use crate::resources::remembered_image;
use crate::validate::{Invalid, Mode, ValidatedCluster};

/// A minor version of etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    major: u32,
    minor: u32,
}

impl Version {
    /// That of `3.7`, or of `3.7.3`.
    pub fn read(text: &str) -> Option<Self> {
        let mut numbers = text.split('.').map(|part| part.parse().ok());
        Some(Self { major: numbers.next()??, minor: numbers.next()?? })
    }

    fn next(self) -> Self {
        Self { minor: self.minor.saturating_add(1), ..self }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

/// Why the members keep their image although another version is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kept {
    /// That version cannot be had.
    Refused(Invalid),
    /// It is the one before theirs. Their data has to be readable for it first, and the operator has to have an image for it.
    Downgrade(Version),
}

/// Leaves the members their image where they cannot go to the version that is asked for, and notes why. Without members the spec
/// cannot be planned then.
pub(crate) fn settle(cluster: &mut ValidatedCluster, observed: &Observed) {
    let members = of_members(observed);
    let Some(kept) = kept(cluster, observed, members) else { return };
    let remembered = observed.remembered().and_then(remembered_image);
    match (remembered.or_else(|| observed.settings.image_of(members?).cloned()), kept) {
        (Some(image), kept) => (cluster.image, cluster.kept) = (image, Some(kept)),
        (None, Kept::Refused(why)) => cluster.mode = Mode::Invalid(why),
        (None, Kept::Downgrade(_)) => cluster.mode = Mode::Invalid(no_image(observed)),
    }
}

/// That of the members: the oldest of those that answer, or else the one that they last told.
fn of_members(observed: &Observed) -> Option<Version> {
    let told = || Version::read(observed.cluster.status.as_ref()?.version.as_ref()?);
    serving_members(&observed.answers)
        .filter_map(|(_, member)| Version::read(&member.version))
        .min()
        .or_else(told)
}

/// Whether a version can read the data of all members that answer. A fenced member has not written its data anew.
pub(crate) fn is_readable_for(observed: &Observed, version: Version) -> bool {
    if !observed.cluster.spec.fenced_members.is_empty() {
        return false;
    }
    let mut members = serving_members(&observed.answers).peekable();
    members.peek().is_some() && members.all(|(_, member)| member.storage == Some(version))
}

fn kept(cluster: &ValidatedCluster, observed: &Observed, members: Option<Version>) -> Option<Kept> {
    // An older operator alone takes no cluster back.
    let asked = cluster.version.filter(|_| cluster.spec.version.is_some());
    if let (Some(asked), Some(members)) = (asked, members)
        && asked.next() == members
    {
        let may_go = !cluster.image.is_empty() && is_readable_for(observed, asked);
        return (!may_go).then_some(Kept::Downgrade(asked));
    }
    if cluster.image.is_empty() {
        return Some(Kept::Refused(no_image(observed)));
    }
    let (wanted, members) = (cluster.version?, members?);
    let (why, next_step) = if wanted == members || wanted == members.next() {
        return None;
    } else if wanted < members {
        let why = format!("all members are of {members}, and {wanted} cannot read their data");
        (why, "set the version before theirs first")
    } else {
        let why = format!("there are members of {members}, and {wanted} cannot take over their data");
        (why, "set the version that follows on theirs first")
    };
    Some(Kept::Refused(Invalid { field: "spec.version", why, next_step }))
}

fn no_image(observed: &Observed) -> Invalid {
    let versions: Vec<String> = observed.settings.versions().iter().map(Version::to_string).collect();
    let why = format!("this operator has images for {} alone", versions.join(", "));
    Invalid { field: "spec.version", why, next_step: "set one of them, or name an image in spec.image" }
}
