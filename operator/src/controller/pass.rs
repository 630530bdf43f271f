//! One pass over one object: the same steps in the same order for every kind.
//!
//! ```text
//! newest -> observe -> plan -> lease -> tell what is known -> measure -> carry out (write, act) -> tell what was done
//! ```
//! What is known is told before anything is done, so that nothing that fails later keeps it from users. What a status
//! records as done (a backup that was made, say) is told only once it is done: a status that ran ahead would make the
//! next pass leave it out. Where no look succeeds for a while, that is told: what was told before may not be true any more.

use std::sync::Arc;
use std::time::{Duration, Instant};

use kube::core::object::HasStatus;
use operator_plan::Failures;
use serde::Serialize;
use thiserror::Error;

use super::cluster::act::ActError;
use super::cluster::objects::ObjectsError;
use super::context::{Context, Newest};
use super::object::{KubernetesError, Object};
use super::report::News;
use super::rights::Status;
use crate::limits;

/// Why a pass failed.
#[derive(Debug, Error)]
pub enum PassError {
    /// An object could not be read or written.
    #[error(transparent)]
    Kubernetes(#[from] KubernetesError),
    /// The planned objects could not be made.
    #[error(transparent)]
    Objects(#[from] ObjectsError),
    /// The action failed.
    #[error(transparent)]
    Act(#[from] ActError),
    /// It took too long.
    #[error("the pass did not end within {0:?}")]
    Deadline(Duration),
}

impl PassError {
    /// A name from a closed set, for the metric.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Kubernetes(error) => error.reason(),
            Self::Objects(error) => error.reason(),
            Self::Act(error) => error.reason(),
            Self::Deadline(_) => "Deadline",
        }
    }

    /// False if nothing is wrong (see [`KubernetesError::is_failure`]): another look is due.
    pub fn is_failure(&self) -> bool {
        match self {
            Self::Kubernetes(error) => error.is_failure(),
            Self::Objects(error) => error.is_failure(),
            Self::Act(error) => error.is_failure(),
            Self::Deadline(_) => true,
        }
    }
}

/// The status of what a controller is for.
pub type StatusOf<C> = <<C as Controller>::Object as HasStatus>::Status;

/// How carrying out a plan ended.
pub struct Done<S> {
    /// Look again after this long even if nothing is heard.
    pub again: Duration,
    /// What it added to what there is to tell.
    pub news: Option<News<S>>,
}

impl<S> Done<S> {
    /// Done, and all there is to tell was told before.
    pub fn quietly(again: Duration) -> Self {
        Self { again, news: None }
    }
}

/// What is particular to one kind.
pub trait Controller: Send + Sync + 'static {
    /// The kind.
    type Object: Object + Status + HasStatus<Status: Serialize + Send + Sync>;
    /// Everything the plan depends on, and the means to carry it out.
    type Seen: Send + Sync;
    /// Everything to do now.
    type Plan: Send + Sync;
    /// Name of the kind.
    const KIND: &'static str;

    /// Looks. `None` if others are being waited for.
    fn observe(
        ctx: &Context,
        object: Arc<Self::Object>,
    ) -> impl Future<Output = Result<Option<Self::Seen>, PassError>> + Send;

    /// Decides.
    fn plan(seen: &Self::Seen) -> Self::Plan;

    /// What is known already, to be told before anything is done.
    fn known(plan: &mut Self::Plan) -> Option<News<StatusOf<Self>>>;

    /// What to tell of an object while no look at it succeeds, with the words of the last error. A status that records what was
    /// done stays as it is.
    fn unseen(_ctx: &Context, _object: &Self::Object, _error: &str) -> Option<News<StatusOf<Self>>> {
        None
    }

    /// Shows figures of the object.
    fn measure(ctx: &Context, object: &Self::Object, plan: &Self::Plan);

    /// Writes what should be, and does the one thing to do. `object` is as it was told.
    fn carry_out(
        ctx: &Context,
        object: &Self::Object,
        seen: &Self::Seen,
        plan: Self::Plan,
    ) -> impl Future<Output = Result<Done<StatusOf<Self>>, PassError>> + Send;

    /// The object is gone: nothing about it is kept.
    fn forget(_ctx: &Context, _name: &(String, String)) {}
}

/// Makes one pass; says when to look again even if nothing is heard.
pub async fn pass<C: Controller>(
    ctx: &Context,
    newest: &Newest<C::Object>,
    object: Arc<C::Object>,
) -> Result<Duration, PassError> {
    let began = Instant::now();
    let object = newest.of(object);
    // Boxed, as all that is seen, planned and made lies in these two: a stack has no room for several of them.
    let look = Box::pin(C::observe(ctx, Arc::clone(&object)));
    let look = tokio::time::timeout(limits::LOOK_DEADLINE, look).await;
    let seen = match look.unwrap_or(Err(PassError::Deadline(limits::LOOK_DEADLINE))) {
        Ok(Some(seen)) => seen,
        Ok(None) => return Ok(limits::PASS_RETRY),
        Err(error) => {
            tell_unseen::<C>(ctx, newest, object, &error.to_string()).await;
            return Err(error);
        }
    };
    ctx.note_failures(object.as_ref(), Failures::looked);
    let mut plan = C::plan(&seen);
    tracing::debug!(kind = C::KIND, took = ?began.elapsed(), "planned");
    ctx.writer.check_lease()?;
    let object = match C::known(&mut plan) {
        Some(news) => tell(ctx, newest, object, &news).await?,
        None => object,
    };
    C::measure(ctx, &object, &plan);
    let done = Box::pin(C::carry_out(ctx, &object, &seen, plan)).await?;
    if let Some(news) = done.news {
        tell(ctx, newest, object, &news).await?;
    }
    Ok(done.again)
}

/// Tells that looks fail once some have, and seldom after that: each change of a status begins another pass at once.
async fn tell_unseen<C: Controller>(
    ctx: &Context,
    newest: &Newest<C::Object>,
    object: Arc<C::Object>,
    error: &str,
) {
    let mut looks = 0;
    ctx.note_failures(object.as_ref(), |failures| looks = failures.look_failed());
    if !looks.is_multiple_of(limits::LOOKS_UNTIL_TOLD) {
        return;
    }
    let Some(news) = C::unseen(ctx, &object, error) else { return };
    if let Err(error) = tell(ctx, newest, object, &news).await {
        tracing::debug!(%error, "it could not be told that no look succeeds");
    }
}

/// Returns the object as it is afterwards.
async fn tell<K>(
    ctx: &Context,
    newest: &Newest<K>,
    object: Arc<K>,
    news: &News<K::Status>,
) -> Result<Arc<K>, PassError>
where
    K: Object + Status + HasStatus<Status: Serialize>,
{
    let object = match ctx.writer.status(object.as_ref(), &news.status).await? {
        Some(written) => newest.wrote(written),
        None => object,
    };
    ctx.writer.events(object.as_ref(), &news.events).await;
    Ok(object)
}
