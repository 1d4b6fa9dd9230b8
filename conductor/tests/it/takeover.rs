//! A failed member's successors report the changes that happened while its clusters had no working owner.

use std::time::Duration;

use conductor::Settings;
use model::container::{self, ContainerStatus};
use tokio::time::sleep;

use crate::group::Group;

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn a_change_at_any_time_of_a_takeover_shows_right_after_the_assignment() {
    for of_leader in [false, true] {
        // No regular poll falls into the test.
        let mut group =
            Group::with_settings(Settings { looks: (600 * SECOND, 600 * SECOND), ..Settings::default() })
                .await;
        let leader = group.leader().unwrap().0;
        let victim = if of_leader { leader } else { leader % 3 + 1 };
        let mut clusters = Vec::new();
        sleep(2 * SECOND).await;
        for number in 0..12 {
            let cluster = group.bay(&format!("bay{number}")).await;
            if group.owner(cluster).await.unwrap().member == victim {
                clusters.push((cluster, group.created_container(cluster).await));
            }
        }
        assert_eq!(clusters.len(), 4);
        sleep(12 * SECOND).await;
        group.kill(victim).await;
        for (_, id) in &clusters {
            sleep(SECOND).await;
            group.outside.set_status(*id, ContainerStatus::Paused);
        }
        group.owner_when(clusters[0].0, |row| row.member != victim).await;
        sleep(SECOND).await;
        for (_, id) in clusters {
            assert_eq!(
                group.view(|view| container::query::by_id(view, id).unwrap().unwrap().status()).await,
                ContainerStatus::Paused
            );
        }
    }
}
