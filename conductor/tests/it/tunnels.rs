//! An owner reaches a private cluster through whichever member its master has connected to.

use std::time::Duration;

use drivers_core::tunnel::Dialer as _;
use model::id::ClusterId;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, DuplexStream},
    task::JoinHandle,
    time::sleep,
};
use uuid::Uuid;

use crate::group::Group;

const CLUSTER: ClusterId = ClusterId::new(Uuid::from_u128(9));

fn connect(group: &Group, member: u64, cluster: ClusterId) -> DuplexStream {
    let (near, far) = tokio::io::duplex(4096);
    group.members[&member].tunnels.add(cluster, Box::new(far));
    near
}

/// A master whose API server echoes. Returns the number of heartbeats once the connection is closed.
fn master(io: DuplexStream) -> JoinHandle<usize> {
    tokio::spawn(async move {
        let (reader, mut writer) = tokio::io::split(io);
        let mut reader = BufReader::new(reader);
        let mut lines = String::new();
        while !lines.ends_with("open\n") {
            assert_ne!(reader.read_line(&mut lines).await.unwrap(), 0);
        }
        writer.write_all(b"ready\n").await.unwrap();
        drop(tokio::io::copy(&mut reader, &mut writer).await);
        lines.lines().count() - 1
    })
}

async fn assert_echo(group: &Group) {
    let (mut reader, mut writer) = tokio::io::split(group.members[&1].tunnels.dial(CLUSTER).await.unwrap());
    let sent = Vec::from_iter((0..=255).cycle().take(100_000));
    let mut received = vec![0; 100_000];
    let send = async {
        writer.write_all(&sent).await?;
        writer.flush().await
    };
    tokio::try_join!(send, reader.read_exact(&mut received)).unwrap();
    assert!(sent == received);
}

#[tokio::test(start_paused = true)]
async fn a_tunnel_is_relayed_and_the_next_one_outlives_a_members_death() {
    let mut group = Group::new().await;
    let foreign = master(connect(&group, 1, ClusterId::new(Uuid::from_u128(8))));
    assert!(group.members[&1].tunnels.dial(CLUSTER).await.is_err());
    // A master that has vanished neither replies nor closes.
    let first = master(connect(&group, 2, CLUSTER));
    let _silent = connect(&group, 2, CLUSTER);
    sleep(Duration::from_secs(60)).await;
    assert_echo(&group).await;
    assert_eq!(first.await.unwrap(), 3);

    group.kill(2).await;
    for member in [3, 1] {
        let next = master(connect(&group, member, CLUSTER));
        assert_echo(&group).await;
        next.await.unwrap();
    }
    assert!(!foreign.is_finished());
}
