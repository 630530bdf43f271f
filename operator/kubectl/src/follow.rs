//! Following work to its end: by looking at its object again and again, which takes no more rights than to read it.

use std::fmt::Debug;
use std::time::Duration;

use kube::Api;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::failure::{Failure, words};
use crate::limits;
use crate::terminal::Progress;
use crate::view::task::{Phase, Task};

/// Looks at an object until its work is done, and tells meanwhile how it goes.
///
/// # Errors
/// If the work was given up, the object is gone, or the work lasts for longer than `limit`.
pub async fn follow<K>(
    api: &Api<K>,
    name: &str,
    limit: Duration,
    how_far: impl Fn(&K) -> Task,
) -> Result<Task, Failure>
where
    K: Clone + DeserializeOwned + Debug,
{
    Ok(how_far(&follow_object(api, name, limit, &how_far).await?))
}

/// The same, and gives the object as it was in the end.
///
/// # Errors
/// See [`follow`].
pub async fn follow_object<K>(
    api: &Api<K>,
    name: &str,
    limit: Duration,
    how_far: impl Fn(&K) -> Task,
) -> Result<K, Failure>
where
    K: Clone + DeserializeOwned + Debug,
{
    let deadline = Instant::now() + limit;
    let mut progress = Progress::new();
    let mut last = String::new();
    loop {
        match api.get(name).await {
            Ok(object) => {
                let task = how_far(&object);
                match task.phase {
                    Phase::Succeeded => return Ok(object),
                    Phase::Failed => {
                        return Err(Failure::GivenUp { object: task.object, message: task.message });
                    }
                    Phase::Pending | Phase::Running => {}
                }
                last = task.message;
                let steps = task.steps.map(|(done, total)| format!(" {done}/{total}")).unwrap_or_default();
                progress.show(task.steps);
                progress.say(format!("{}{steps}: {last}", task.phase.as_str()));
            }
            // The API server's own word; everything else may pass.
            Err(error @ kube::Error::Api(_)) => {
                return Err(Failure::kubernetes(format!("follow {name}, which goes on"), error));
            }
            Err(error) => progress.say(format!("the API server does not answer: {}", words(&error))),
        }
        if Instant::now() >= deadline {
            let (object, seconds) = (name.to_owned(), limit.as_secs());
            return Err(Failure::StillUnderWay { object, seconds, message: last });
        }
        tokio::time::sleep(limits::FOLLOW_INTERVAL).await;
    }
}
