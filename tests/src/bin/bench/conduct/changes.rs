//! Changes 1% of the Kubernetes clusters per poll interval. In turn, one gains or loses a worker, and one has
//! a node that fails and recovers.

use std::time::Duration;

use fleet::Cloud;
use futures::future::try_join_all;
use tokio::time::{Instant, sleep};

use super::tenants::{Cluster, Tenants};
use crate::Result;

/// With its master, a new cluster has ten nodes.
pub(super) const WORKERS: u64 = 9;

/// Starts changes at even distances for `length`, and waits until all are complete. `next` counts them over
/// all calls, so that the clusters take turns. Returns how long each failed node took to show in its
/// cluster's health.
pub(super) async fn run(
    (tenants, cloud): (&Tenants, &Cloud),
    (clusters, next): (&[Cluster], &mut usize),
    length: Duration,
    interval: Duration,
) -> Result<Vec<Duration>> {
    let distance = interval.mul_f64(100.0 / clusters.len().max(1) as f64);
    let starts = (0..).map(|count| distance * count).take_while(|start| *start < length);
    let turns = Vec::from_iter(
        (*next..).zip(starts).zip(clusters.iter().cycle().skip(*next % clusters.len().max(1))),
    );
    *next += turns.len();
    let change = async |((turn, start), cluster): ((usize, Duration), &Cluster)| {
        sleep(start).await;
        if turn % 2 == 0 {
            fail_node(tenants, cloud, cluster).await.map(Some)
        } else {
            resize(tenants, cluster, turn).await.map(|()| None)
        }
    };
    Ok(try_join_all(turns.into_iter().map(change)).await?.into_iter().flatten().collect())
}

async fn fail_node(tenants: &Tenants, cloud: &Cloud, cluster: &Cluster) -> Result<Duration> {
    tenants.wait_for(cluster, "health_status", "HEALTHY").await?;
    let began = Instant::now();
    cloud.set_ready(&cluster.id, false)?;
    tenants.wait_for(cluster, "health_status", "UNHEALTHY").await?;
    let delay = began.elapsed();
    cloud.set_ready(&cluster.id, true)?;
    Ok(delay)
}

async fn resize(tenants: &Tenants, cluster: &Cluster, turn: usize) -> Result<()> {
    let usual = tenants.wait_for(cluster, "health_status", "HEALTHY").await?["node_count"] == WORKERS;
    let other = if turn % 4 == 1 { WORKERS + 1 } else { WORKERS - 1 };
    tenants.resize(cluster, if usual { other } else { WORKERS }).await?;
    tenants.wait_for(cluster, "status", "UPDATE_COMPLETE").await.map(drop)
}
