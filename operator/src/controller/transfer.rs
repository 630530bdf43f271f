//! Asks the pod of a Job how many bytes it has moved. That takes no right of Kubernetes, neither for the Job nor for the operator.
//!
//! Never: a failed pass. A pod that does not answer leaves the figures unknown.

use std::net::SocketAddr;

use k8s_openapi::api::core::v1::Pod;
use operator_plan::observed::{JobView, owner_uid};
use operator_plan::transfer::{Moved, PATH, is_at_work};

use super::cluster::probe::small_answer;
use crate::limits;

/// A Job, with what it says on this port if it is at work. Only a pod that it controls is asked.
pub async fn of_job(http: &reqwest::Client, mut job: JobView, pods: &[Pod], port: u16) -> JobView {
    let address = |pod: &Pod| {
        let status = pod.status.as_ref().filter(|status| status.phase.as_deref() == Some("Running"))?;
        Some(SocketAddr::new(status.pod_ip.as_deref()?.parse().ok()?, port))
    };
    let address = pods.iter().filter(|pod| owner_uid(&pod.metadata) == Some(&job.uid)).find_map(address);
    if let Some(address) = address.filter(|_| is_at_work(&job)) {
        let answer = small_answer(http, &format!("http://{address}{PATH}"), limits::PROGRESS_BYTES).await;
        job.moved = answer.and_then(|body| serde_json::from_slice::<Moved>(&body).ok());
    }
    job
}

#[cfg(test)]
mod tests {
    use crds::progress::TransferStage;
    use serde_json::json;

    use super::*;
    use crate::controller::cluster::probe::http_client;
    use crate::jobs::progress::{Progress, served};

    fn pod(owner: &str) -> Pod {
        let pod = json!({
            "metadata": {"ownerReferences": [{"apiVersion": "batch/v1", "kind": "Job", "name": "j", "uid": owner, "controller": true}]},
            "status": {"phase": "Running", "podIP": "127.0.0.1", "containerStatuses": [{
                "name": "operator", "image": "i", "imageID": "", "ready": true, "restartCount": 0, "state": {"running": {}},
            }]},
        });
        serde_json::from_value(pod).unwrap()
    }

    #[tokio::test]
    async fn a_job_tells_its_bytes_through_its_own_pod_for_as_long_as_it_works() {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let listener = crate::http::listen("127.0.0.1:0".parse().unwrap()).unwrap();
        let (port, http) = (listener.local_addr().unwrap().port(), http_client().unwrap());
        let job = serde_json::from_value(json!({"metadata": {"uid": "ours"}})).unwrap();
        let job = JobView::from_objects(&job, &[pod("ours")]);
        let ask = async |owner: &str| {
            let moved = of_job(&http, job.clone(), &[pod(owner)], port).await.moved;
            moved.map(|moved| (moved.stage, moved.done_bytes, moved.total_bytes))
        };
        served(Some(listener), async {
            assert_eq!(ask("ours").await, None, "nothing has begun");
            let mut progress = Progress::new(TransferStage::Download, Some(90));
            progress.add(10);
            progress.add(20);
            assert_eq!(ask("ours").await, Some((TransferStage::Download, 30, 90)));
            assert_eq!(ask("another").await, None);
        })
        .await;
        assert_eq!(ask("ours").await, None);
    }
}
