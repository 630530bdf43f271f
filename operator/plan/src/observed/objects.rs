//! The few facts about Kubernetes objects that decisions depend on.

use std::collections::BTreeMap;

use crds::names::{self, ClusterNames};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod, PodCondition, Service};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kvnode_contract::{MemberExit, Ticket};

use super::Refusal;
use crate::fencing;
use crate::ids::Ordinal;
use crate::limits;
use crate::resources::{JOB_CONTAINER, MEMBER_CONTAINER};
use crate::transfer::Moved;

/// UID of the controlling owner, if any: lists by name never authorise a change.
pub fn owner_uid(meta: &ObjectMeta) -> Option<&str> {
    let owners = meta.owner_references.as_deref().unwrap_or_default();
    owners.iter().find(|o| o.controller == Some(true)).map(|o| o.uid.as_str())
}

/// True if an object that is deleted stays until this finalizer is taken off.
pub fn has_finalizer(meta: &ObjectMeta, finalizer: &str) -> bool {
    meta.finalizers.iter().flatten().any(|held| held == finalizer)
}

/// Names and addresses of a Service's load balancer, as they can stand in a certificate.
pub fn load_balancer(service: &Service) -> Vec<String> {
    let status = service.status.as_ref().and_then(|status| status.load_balancer.as_ref());
    let places = status.and_then(|status| status.ingress.as_deref()).unwrap_or_default();
    let names = places.iter().flat_map(|place| place.ip.iter().chain(&place.hostname));
    let is_name = |name: &String| {
        let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | ':');
        (1..=253).contains(&name.len()) && name.chars().all(fits)
    };
    names.map(|name| name.trim_end_matches('.').to_ascii_lowercase()).filter(is_name).collect()
}

/// The StatefulSet as it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatefulSetView {
    pub uid: String,
    /// UID of its controller.
    pub owner_uid: Option<String>,
    pub created_at: Option<Timestamp>,
    /// Pods it is told to run.
    pub replicas: u32,
    /// Size in its volume claim template, which Kubernetes never lets change.
    pub template_storage: Option<String>,
    /// Storage class in that template.
    pub template_class: Option<String>,
    /// Storage class that the spec named when the set was made.
    pub made_for_class: Option<String>,
    /// Labels in that template.
    pub template_labels: Option<BTreeMap<String, String>>,
    /// Hash annotation of its pod template.
    pub template_hash: Option<String>,
    /// How many ordinals may hold data, as its pod template says.
    pub members: Option<u32>,
    /// The template as it was rendered, with what was asked for.
    pub remembered: Option<String>,
    /// Pods that it runs when its members are awake, if those were put to sleep and are not back.
    pub hibernated: Option<u32>,
    /// Scheduling gates in its pod template.
    pub gates: Vec<String>,
}

impl StatefulSetView {
    /// The facts of a set.
    pub fn from_object(set: &StatefulSet) -> Self {
        let spec = set.spec.as_ref();
        let claim = spec.and_then(|s| s.volume_claim_templates.as_ref()).and_then(|c| c.first());
        let requests = claim
            .and_then(|c| c.spec.as_ref())
            .and_then(|s| s.resources.as_ref())
            .and_then(|r| r.requests.as_ref());
        let annotation = |key: &str| set.metadata.annotations.as_ref().and_then(|a| a.get(key));
        let template_class = claim.and_then(|c| c.spec.as_ref()?.storage_class_name.clone());
        let made_for_class = annotation(names::STORAGE_CLASS_ANNOTATION).or(template_class.as_ref());
        let pod_annotations =
            spec.map(|s| &s.template).and_then(|t| t.metadata.as_ref()).and_then(|m| m.annotations.as_ref());
        Self {
            uid: set.metadata.uid.clone().unwrap_or_default(),
            owner_uid: owner_uid(&set.metadata).map(str::to_owned),
            created_at: set.metadata.creation_timestamp.as_ref().map(|time| time.0),
            made_for_class: made_for_class.filter(|class| !class.is_empty()).cloned(),
            template_class,
            replicas: spec.and_then(|s| s.replicas).and_then(|r| u32::try_from(r).ok()).unwrap_or(1),
            template_labels: claim.and_then(|c| c.metadata.labels.clone()),
            template_storage: requests.and_then(|r| r.get("storage").map(|q| q.0.clone())),
            template_hash: pod_annotations.and_then(|a| a.get(names::TEMPLATE_HASH_ANNOTATION).cloned()),
            members: pod_annotations.and_then(|a| a.get(names::MEMBERS_ANNOTATION)?.parse().ok()),
            remembered: annotation(names::TEMPLATE_ANNOTATION).cloned(),
            hibernated: annotation(names::HIBERNATED_ANNOTATION).and_then(|text| text.parse().ok()),
            gates: fencing::gates(spec.and_then(|s| s.template.spec.as_ref())),
        }
    }
}

/// One pod, so exactly that a replacement of the same name is another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodRef {
    pub name: String,
    /// UID: precondition of every write and delete.
    pub uid: String,
    /// resourceVersion when it was read.
    pub resource_version: String,
}

/// How far a pod is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodPhase {
    /// Not all containers have started.
    Pending,
    /// Started.
    Running,
    /// Ended for good; it will never run again under this UID.
    Ended,
    /// The kubelet does not report.
    Unknown,
}

/// How far the member's own container in a pod is. Other containers, such as injected ones, do not count here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContainerState {
    /// The kubelet says nothing about it.
    Unknown,
    /// It does not run: it has not started, or it has ended and is not started again yet.
    Stopped,
    /// It runs and does not pass its readiness probe.
    Running,
    /// It runs and passes its readiness probe: a linearizable read, asked by the kubelet.
    Ready,
}

/// Something that keeps a pod from working, as Kubernetes reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodTrouble {
    /// No node takes it.
    Unschedulable { message: String },
    /// An image cannot be pulled.
    ImagePull { image: String, message: String },
    /// A container ends again and again, or cannot be created.
    Failing {
        /// The kubelet's words, with the last termination message.
        message: String,
    },
}

/// A member's pod as it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodView {
    pub ordinal: Ordinal,
    pub reference: PodRef,
    /// UID of its controller.
    pub owner_uid: Option<String>,
    pub phase: PodPhase,
    /// The node that has taken it.
    pub node: Option<String>,
    /// Its Ready condition.
    pub ready: bool,
    /// Since when that is False.
    pub unready_since: Option<Timestamp>,
    /// True once its deletion was accepted.
    pub terminating: bool,
    /// Hash annotation of the template it was made from.
    pub template_hash: Option<String>,
    /// Ticket annotation.
    pub ticket: Option<Ticket>,
    /// When it got that, unless it was shown to it again.
    pub ticket_given_at: Option<Timestamp>,
    /// How many ordinals may hold data, as it was told.
    pub members: Option<u32>,
    /// How the member's container ended last, if it does not run now and says something about its volume.
    pub exit: Option<MemberExit>,
    /// Since when no node runs it, or its node has not been heard of. `None` while a kubelet reports it, whatever it reports.
    pub down_since: Option<Timestamp>,
    /// Since when the member's process runs.
    pub runs_since: Option<Timestamp>,
    /// How far the member's own container is.
    pub container: ContainerState,
    /// What keeps the member's own container from running.
    pub trouble: Option<PodTrouble>,
    /// What is wrong with other containers while the member's own runs.
    pub beside: Option<String>,
    /// Scheduling gates that keep it from every node.
    pub gates: Vec<String>,
}

impl PodView {
    /// The facts of a pod, if it is one of this cluster's members.
    pub fn from_object(pod: &Pod, names: &ClusterNames) -> Option<Self> {
        let name = pod.metadata.name.clone()?;
        let ordinal = Ordinal(names.ordinal_of_pod(&name)?);
        let annotation = |key: &str| pod.metadata.annotations.as_ref().and_then(|a| a.get(key).cloned());
        let status = pod.status.as_ref();
        let conditions = status.and_then(|s| s.conditions.as_deref()).unwrap_or_default();
        let phase = phase(status.and_then(|s| s.phase.as_deref()));
        let ready = conditions.iter().find(|condition| condition.type_ == "Ready");
        let unready = ready.filter(|ready| ready.status == "False");
        let container = member_container(pod, phase);
        let runs = matches!(container, ContainerState::Running | ContainerState::Ready);
        let beside = trouble_beside(pod);
        Some(Self {
            ordinal,
            reference: PodRef {
                name,
                uid: pod.metadata.uid.clone().unwrap_or_default(),
                resource_version: pod.metadata.resource_version.clone().unwrap_or_default(),
            },
            owner_uid: owner_uid(&pod.metadata).map(str::to_owned),
            phase,
            node: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
            ready: ready.is_some_and(|ready| ready.status == "True"),
            unready_since: unready.and_then(|ready| ready.last_transition_time.as_ref()).map(|time| time.0),
            terminating: pod.metadata.deletion_timestamp.is_some(),
            template_hash: annotation(names::TEMPLATE_HASH_ANNOTATION),
            ticket: annotation(names::TICKET_ANNOTATION).and_then(|text| Ticket::from_json(&text).ok()),
            ticket_given_at: annotation(names::TICKET_GIVEN_ANNOTATION).and_then(|text| text.parse().ok()),
            members: annotation(names::MEMBERS_ANNOTATION).and_then(|text| text.parse().ok()),
            exit: exit(pod),
            down_since: down_since(pod),
            runs_since: runs_since(pod),
            container,
            trouble: if runs { None } else { member_trouble(pod, beside.as_ref()) },
            beside: beside.filter(|_| runs),
            gates: fencing::gates(pod.spec.as_ref()),
        })
    }
}

/// A container that runs again has left behind whatever ended it.
fn exit(pod: &Pod) -> Option<MemberExit> {
    let status = member_status(pod)?;
    let state = status.state.as_ref()?;
    if state.running.is_some() {
        return None;
    }
    let last = || status.last_state.as_ref().and_then(|last| last.terminated.as_ref());
    let ended = state.terminated.as_ref().or_else(last)?;
    MemberExit::from_code(ended.exit_code)
}

/// A kubelet that is heard keeps a pod's status true, so a pod is down by one of three signs:
/// - no node takes it, although no scheduling gate holds it back;
/// - it should be gone by now: a deletion's time includes the grace that the pod has;
/// - Kubernetes gave its node up. That alone turns `Ready` to False without a reason and leaves `ContainersReady` as it was.
fn down_since(pod: &Pod) -> Option<Timestamp> {
    let conditions = pod.status.as_ref().and_then(|s| s.conditions.as_deref()).unwrap_or_default();
    let condition = |type_: &str, status: &str| {
        conditions.iter().find(|condition| condition.type_ == type_ && condition.status == status)
    };
    let since = |condition: &PodCondition| condition.last_transition_time.as_ref().map(|time| time.0);
    let is_free = |scheduled: &&PodCondition| scheduled.reason.as_deref() != Some("SchedulingGated");
    let unscheduled = condition("PodScheduled", "False").filter(is_free).and_then(since);
    let due = pod.metadata.deletion_timestamp.as_ref().map(|time| time.0);
    let is_unheard =
        |ready: &&PodCondition| ready.reason.is_none() && condition("ContainersReady", "True").is_some();
    let unheard = condition("Ready", "False").filter(is_unheard).and_then(since);
    [unscheduled, due, unheard].into_iter().flatten().min()
}

fn runs_since(pod: &Pod) -> Option<Timestamp> {
    let running = member_status(pod)?.state.as_ref()?.running.as_ref()?;
    running.started_at.as_ref().map(|time| time.0)
}

fn member_status(pod: &Pod) -> Option<&ContainerStatus> {
    status_of(pod, MEMBER_CONTAINER)
}

fn status_of<'a>(pod: &'a Pod, container: &str) -> Option<&'a ContainerStatus> {
    pod.status.as_ref()?.container_statuses.iter().flatten().find(|status| status.name == container)
}

fn member_container(pod: &Pod, phase: PodPhase) -> ContainerState {
    match (member_status(pod).and_then(|s| s.state.as_ref().map(|state| (s.ready, state))), phase) {
        (Some((ready, state)), _) if state.running.is_some() => {
            if ready {
                ContainerState::Ready
            } else {
                ContainerState::Running
            }
        }
        (Some((_, state)), _) if state.waiting.is_some() || state.terminated.is_some() => {
            ContainerState::Stopped
        }
        (_, PodPhase::Pending | PodPhase::Ended) => ContainerState::Stopped,
        (_, PodPhase::Running | PodPhase::Unknown) => ContainerState::Unknown,
    }
}

/// What keeps the member's own container from running: its own trouble, then that of a container which has to run
/// before it.
fn member_trouble(pod: &Pod, beside: Option<&String>) -> Option<PodTrouble> {
    let own = member_status(pod).and_then(container_trouble);
    let other = || beside.map(|message| PodTrouble::Failing { message: message.clone() });
    own.or_else(other).or_else(|| unschedulable(pod))
}

/// The first other container that is in trouble, and its trouble in one line.
fn trouble_beside(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let inits = status.init_container_statuses.iter().flatten();
    let others = inits.chain(status.container_statuses.iter().flatten());
    let mut others = others.filter(|status| status.name != MEMBER_CONTAINER);
    others.find_map(|status| {
        let said = match container_trouble(status)? {
            PodTrouble::ImagePull { image, message } => format!("image {image} cannot be pulled: {message}"),
            PodTrouble::Failing { message } | PodTrouble::Unschedulable { message } => message,
        };
        Some(format!("container {}: {said}", status.name))
    })
}

fn phase(text: Option<&str>) -> PodPhase {
    match text {
        Some("Running") => PodPhase::Running,
        Some("Succeeded" | "Failed") => PodPhase::Ended,
        Some("Unknown") => PodPhase::Unknown,
        _ => PodPhase::Pending,
    }
}

/// What keeps a pod from working, the most telling first.
pub fn pod_trouble(pod: &Pod) -> Option<PodTrouble> {
    let status = pod.status.as_ref()?;
    let inits = status.init_container_statuses.iter().flatten();
    let containers = inits.chain(status.container_statuses.iter().flatten());
    let mut troubles = containers.filter_map(container_trouble);
    troubles.next().or_else(|| unschedulable(pod))
}

fn unschedulable(pod: &Pod) -> Option<PodTrouble> {
    let status = pod.status.as_ref()?;
    let unschedulable = status.conditions.iter().flatten().find(|c| {
        c.type_ == "PodScheduled" && c.status == "False" && c.reason.as_deref() == Some("Unschedulable")
    })?;
    Some(PodTrouble::Unschedulable { message: unschedulable.message.clone().unwrap_or_default() })
}

fn container_trouble(status: &ContainerStatus) -> Option<PodTrouble> {
    let state = status.state.as_ref()?;
    let last = status.last_state.as_ref().and_then(|s| s.terminated.as_ref());
    // The kubelet may show a container as terminated, and not as waiting, while it holds the next start back.
    if let Some(end) = state.terminated.as_ref().filter(|end| fails_again(end, last)) {
        return Some(failing(&status.name, "it ends again and again".to_owned(), Some(end)));
    }
    let waiting = state.waiting.as_ref()?;
    let message = waiting.message.clone().unwrap_or_default();
    match waiting.reason.as_deref()? {
        "ErrImagePull" | "ImagePullBackOff" | "InvalidImageName" | "ErrImageNeverPull" => {
            Some(PodTrouble::ImagePull { image: status.image.clone(), message })
        }
        "CrashLoopBackOff" | "CreateContainerConfigError" | "CreateContainerError" | "RunContainerError" => {
            Some(failing(&status.name, message, last))
        }
        _ => None,
    }
}

/// True if a container failed, and so soon after its start that the kubelet counts the end before as well.
fn fails_again(end: &ContainerStateTerminated, before: Option<&ContainerStateTerminated>) -> bool {
    let times = end.started_at.as_ref().zip(end.finished_at.as_ref());
    let ran_seconds = times.map_or(0, |(started, finished)| finished.0.duration_since(started.0).as_secs());
    end.exit_code != 0 && before.is_some() && ran_seconds < limits::CRASH_LOOP_SECONDS
}

/// The trouble of a container that ended like this, after the kubelet's `message`.
fn failing(container: &str, message: String, end: Option<&ContainerStateTerminated>) -> PodTrouble {
    let message = match end {
        Some(end) if end.reason.as_deref() == Some("OOMKilled") => {
            let place =
                if container == MEMBER_CONTAINER { "spec.resources" } else { "the template that adds it" };
            format!("it ran out of memory (OOMKilled); raise limits.memory in {place}")
        }
        Some(end) => {
            let said = end.message.as_deref().filter(|said| !said.trim().is_empty()).map(last_words);
            format!("{message}: {}", said.unwrap_or_else(|| format!("exit code {}", end.exit_code)).trim())
        }
        None => message,
    };
    PodTrouble::Failing { message }
}

/// How a Job ended, if it did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobOutcome {
    /// Still at it.
    Running,
    /// Done.
    Succeeded,
    /// Given up.
    Failed,
}

/// What our container of a Job does at the moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobActivity {
    /// Nothing: it has not started, or an attempt has ended and the next one has not begun.
    Idle,
    /// It runs.
    AtWork,
    /// It has ended, and its pod has not: something that was put beside it goes on.
    Lingering,
}

/// A Job as it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobView {
    pub name: String,
    pub uid: String,
    /// UID of its controller.
    pub owner_uid: Option<String>,
    pub outcome: JobOutcome,
    /// Attempts that failed.
    pub failures: i32,
    /// When it began.
    pub started_at: Option<Timestamp>,
    pub ended_at: Option<Timestamp>,
    /// Reason and message of its Failed condition.
    pub failure: Option<String>,
    /// Termination message of our container, of its newest attempt that ended: the result, or the error.
    pub said: Option<String>,
    /// Hash annotation of what it was made from.
    pub template_hash: Option<String>,
    /// What our container does.
    pub activity: JobActivity,
    /// How far it says it is, if it was asked and has answered.
    pub moved: Option<Moved>,
    /// What keeps its pod from working.
    pub trouble: Option<PodTrouble>,
    /// True while it is at it and none of its pods is there, or all have ended.
    pub lacks_pod: bool,
    /// Why the pod that lacks cannot be created, if that is known.
    pub refusal: Option<Refusal>,
    /// True once its deletion was accepted.
    pub terminating: bool,
}

impl JobView {
    /// The facts of a Job and of its pods. Of `pods` only those count that the Job controls, and of these only our
    /// container: labels can be put on any pod, and a webhook may put any container into ours.
    pub fn from_objects(job: &Job, pods: &[Pod]) -> Self {
        let uid = job.metadata.uid.as_deref();
        let pods: Vec<&Pod> =
            pods.iter().filter(|pod| uid.is_some() && owner_uid(&pod.metadata) == uid).collect();
        let ours = OurContainer::of(&pods);
        let status = job.status.as_ref();
        let conditions = status.and_then(|s| s.conditions.as_deref()).unwrap_or_default();
        let held = |type_: &str| conditions.iter().find(|c| c.type_ == type_ && c.status == "True");
        let (complete, failed) = (held("Complete"), held("Failed"));
        // Kubernetes waits for every container of a pod; the work is done when ours is.
        let outcome = match (complete, failed, ours.succeeded, ours.activity) {
            (Some(_), ..) | (_, _, true, _) => JobOutcome::Succeeded,
            (None, Some(_), ..) | (_, _, _, JobActivity::Lingering) => JobOutcome::Failed,
            (None, None, ..) => JobOutcome::Running,
        };
        let condition = complete.or(failed).and_then(|c| c.last_transition_time.as_ref()).map(|t| t.0);
        let ended = condition.or(ours.ended_at).filter(|_| outcome != JobOutcome::Running);
        Self {
            name: job.metadata.name.clone().unwrap_or_default(),
            uid: job.metadata.uid.clone().unwrap_or_default(),
            owner_uid: owner_uid(&job.metadata).map(str::to_owned),
            outcome,
            failures: status.and_then(|s| s.failed).unwrap_or(0),
            started_at: status.and_then(|s| s.start_time.as_ref()).map(|t| t.0),
            ended_at: status.and_then(|s| s.completion_time.as_ref()).map(|t| t.0).or(ended),
            failure: failed.map(|c| c.message.clone().or_else(|| c.reason.clone()).unwrap_or_default()),
            said: ours.said,
            template_hash: job
                .metadata
                .annotations
                .as_ref()
                .and_then(|a| a.get(names::TEMPLATE_HASH_ANNOTATION).cloned()),
            activity: ours.activity,
            moved: None,
            trouble: pods
                .iter()
                .filter(|p| p.metadata.deletion_timestamp.is_none())
                .find_map(|p| pod_trouble(p)),
            lacks_pod: outcome == JobOutcome::Running && pods.iter().all(|pod| has_ended(pod)),
            refusal: None,
            terminating: job.metadata.deletion_timestamp.is_some(),
        }
    }

    /// True for a Job of a former spec that is not at work, where another one is `wanted` now: the correction of what keeps it from
    /// starting must reach it. One that is at work goes on.
    pub fn is_outdated(&self, wanted: &Job) -> bool {
        let hash =
            wanted.metadata.annotations.as_ref().and_then(|all| all.get(names::TEMPLATE_HASH_ANNOTATION));
        self.activity == JobActivity::Idle && hash != self.template_hash.as_ref()
    }

    /// Why its pod cannot be created, once that has lasted.
    pub fn refused(&self, now: Timestamp) -> Option<&str> {
        let refusal = self.refusal.as_ref().filter(|refusal| self.lacks_pod && refusal.lasts(now))?;
        Some(&refusal.message)
    }

    /// Why it failed, in its own words or in those of Kubernetes.
    pub fn error(&self) -> String {
        let said = self.said.as_ref().or(self.failure.as_ref());
        said.map_or("it gave no reason", String::as_str).to_owned()
    }
}

fn has_ended(pod: &Pod) -> bool {
    phase(pod.status.as_ref().and_then(|s| s.phase.as_deref())) == PodPhase::Ended
}

/// What our container did in the pods of a Job.
struct OurContainer {
    succeeded: bool,
    activity: JobActivity,
    ended_at: Option<Timestamp>,
    said: Option<String>,
}

impl OurContainer {
    fn of(pods: &[&Pod]) -> Self {
        let mut found = Self { succeeded: false, activity: JobActivity::Idle, ended_at: None, said: None };
        let mut words = None;
        for (pod, container) in pods.iter().filter_map(|pod| Some((*pod, status_of(pod, JOB_CONTAINER)?))) {
            let state = container.state.as_ref();
            // A pod that ended, or is being ended, has no process of ours that matters, whatever its node last said.
            let over = has_ended(pod);
            if state.is_some_and(|state| state.running.is_some()) && !over {
                found.activity = JobActivity::AtWork;
            }
            let now = state.and_then(|state| state.terminated.as_ref());
            if now.is_some() && !over && others_run(pod) && found.activity == JobActivity::Idle {
                found.activity = JobActivity::Lingering;
            }
            let last = container.last_state.as_ref().and_then(|state| state.terminated.as_ref());
            for end in now.into_iter().chain(last) {
                found.succeeded |= end.exit_code == 0;
                let at = end.finished_at.as_ref().map(|t| t.0);
                found.ended_at = found.ended_at.max(at);
                words = words.max(ended_with(end).map(|said| (at, said)));
            }
        }
        found.said = words.map(|(_, said)| said);
        found
    }
}

/// True if a container beside ours runs. Without one the kubelet ends the pod a moment after ours, and the Job tries again.
fn others_run(pod: &Pod) -> bool {
    let statuses = pod.status.as_ref().and_then(|s| s.container_statuses.as_deref()).unwrap_or_default();
    let mut others = statuses.iter().filter(|status| status.name != JOB_CONTAINER);
    others.any(|status| status.state.as_ref().is_some_and(|state| state.running.is_some()))
}

/// What our container left behind: the result or the error.
fn ended_with(end: &ContainerStateTerminated) -> Option<String> {
    if end.reason.as_deref() == Some("OOMKilled") {
        let words = "it ran out of memory; raise resources.limits.memory of the container operator in spec.jobTemplate";
        return Some(words.to_owned());
    }
    end.message.as_deref().filter(|message| !message.trim().is_empty()).map(last_words)
}

/// What a container said last. Where it is a line of a structured log, its message and its error.
fn last_words(text: &str) -> String {
    let line = text.lines().map(str::trim).rfind(|line| !line.is_empty()).unwrap_or_default();
    let entry: Option<serde_json::Value> = serde_json::from_str(line).ok();
    let field = |key: &str| entry.as_ref().and_then(|e| e[key].as_str()).map(str::to_owned);
    match (field("msg"), field("error")) {
        (Some(message), Some(error)) => format!("{message}: {error}"),
        (Some(message), None) => message,
        (None, _) => line.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(status: &serde_json::Value) -> PodView {
        let pod: Pod =
            serde_json::from_value(serde_json::json!({"metadata": {"name": "core-0"}, "status": status}))
                .unwrap();
        PodView::from_object(&pod, &ClusterNames::new("db", "core")).unwrap()
    }

    #[test]
    fn the_members_own_container_is_told_from_others() {
        let running = serde_json::json!({"running": {}});
        let looping = serde_json::json!({"waiting": {"reason": "CrashLoopBackOff", "message": "back-off"}});
        let ended = serde_json::json!({"terminated": {"exitCode": 0, "message": "bye"}});
        let own = |state: &serde_json::Value, ready: bool| {
            serde_json::json!({"name": "kvnode", "ready": ready, "restartCount": 0, "image": "i", "imageID": "",
                "state": state, "lastState": ended})
        };
        let other = serde_json::json!({"name": "proxy", "ready": false, "restartCount": 9, "image": "p",
            "imageID": "", "state": looping, "lastState": ended});
        // A container that waits for its image keeps the phase at Pending.
        let beside =
            pod(&serde_json::json!({"phase": "Pending", "containerStatuses": [other, own(&running, true)]}));
        assert_eq!((beside.container, beside.trouble), (ContainerState::Ready, None));
        assert_eq!(beside.beside.as_deref(), Some("container proxy: back-off: bye"));
        let before = pod(&serde_json::json!({
            "phase": "Pending",
            "initContainerStatuses": [other],
            "containerStatuses": [own(&serde_json::json!({"waiting": {"reason": "PodInitializing"}}), false)],
        }));
        assert_eq!(before.container, ContainerState::Stopped);
        let message = "container proxy: back-off: bye".to_owned();
        assert_eq!(before.trouble, Some(PodTrouble::Failing { message }));
        let itself =
            pod(&serde_json::json!({"phase": "Running", "containerStatuses": [own(&looping, false)]}));
        assert_eq!(itself.container, ContainerState::Stopped);
        assert_eq!(itself.trouble, Some(PodTrouble::Failing { message: "back-off: bye".to_owned() }));
        let silent = pod(&serde_json::json!({"phase": "Running"}));
        assert_eq!(silent.container, ContainerState::Unknown);
        let mut killed = own(&looping, false);
        killed["lastState"] = serde_json::json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}});
        let killed = pod(&serde_json::json!({"phase": "Running", "containerStatuses": [killed]}));
        let message = "it ran out of memory (OOMKilled); raise limits.memory in spec.resources".to_owned();
        assert_eq!(killed.trouble, Some(PodTrouble::Failing { message }));
    }

    #[test]
    fn a_container_that_ends_again_fails_before_the_kubelet_says_so() {
        let end = |started: &str| {
            serde_json::json!({"terminated": {"exitCode": 137, "reason": "OOMKilled", "startedAt": started,
                "finishedAt": "2026-11-23T06:00:05Z"}})
        };
        let (brief, long) = (end("2026-11-23T06:00:00Z"), end("2026-11-23T05:00:00Z"));
        let never = serde_json::json!({});
        for (state, last, fails) in [(&brief, &brief, true), (&brief, &never, false), (&long, &brief, false)]
        {
            let status = serde_json::json!({"name": "kvnode", "ready": false, "restartCount": 1, "image": "i",
                "imageID": "", "state": state, "lastState": last});
            let trouble =
                pod(&serde_json::json!({"phase": "Running", "containerStatuses": [status]})).trouble;
            let names_it =
                matches!(&trouble, Some(PodTrouble::Failing { message }) if message.contains("OOMKilled"));
            assert_eq!(names_it, fails, "{state} after {last}: {trouble:?}");
        }
    }

    #[test]
    fn a_pod_is_down_if_no_kubelet_can_report_it_and_not_if_it_is_merely_not_ready() {
        let (since, due) = ("2026-11-23T06:00:00Z", "2026-11-23T05:00:00Z");
        let condition = |type_: &str, status: &str, reason: Option<&str>| serde_json::json!({"type": type_, "status": status, "reason": reason, "lastTransitionTime": since});
        let unready = condition("Ready", "False", Some("ContainersNotReady"));
        let unheard = condition("Ready", "False", None);
        let containers = |status| condition("ContainersReady", status, None);
        for (conditions, deletion, down, why) in [
            (vec![condition("Ready", "True", None)], None, None, "it is ready"),
            (vec![unready.clone(), containers("False")], None, None, "its kubelet says what lacks"),
            (
                vec![condition("Ready", "False", Some("ReadinessGatesNotReady")), containers("True")],
                None,
                None,
                "a gate is not a node",
            ),
            (vec![unheard, containers("True")], None, Some(since), "its node was given up"),
            (vec![condition("PodScheduled", "False", Some("Unschedulable"))], None, Some(since), "no node"),
            (vec![condition("PodScheduled", "False", Some("SchedulingGated"))], None, None, "a fence"),
            (vec![unready, containers("False")], Some(due), Some(due), "it should be gone by now"),
        ] {
            let pod: Pod = serde_json::from_value(serde_json::json!({
                "metadata": {"name": "core-0", "deletionTimestamp": deletion}, "status": {"conditions": conditions},
            }))
            .unwrap();
            let view = PodView::from_object(&pod, &ClusterNames::new("db", "core")).unwrap();
            assert_eq!(view.down_since, down.map(|time| time.parse().unwrap()), "{why}");
        }
    }

    #[test]
    fn the_last_words_of_a_log_are_its_last_message() {
        let log = concat!(
            r#"{"level":"info","msg":"starting"}"#,
            "\n",
            r#"{"level":"fatal","msg":"cannot start","error":"corrupt record"}"#,
            "\n"
        );
        for (text, words) in [
            (log, "cannot start: corrupt record"),
            ("one\ntwo\n\n", "two"),
            (r#"{"location":"s3://b/k"}"#, r#"{"location":"s3://b/k"}"#),
            ("", ""),
        ] {
            assert_eq!(last_words(text), words);
        }
    }
}
