//! An execute keeps its place in the queue until its command has started, and holds up nothing afterwards.

use std::time::Duration;

use futures::StreamExt as _;
use model::{
    container::{self, ContainerStatus},
    id::{ContainerId, OperationId},
    operation::{Kind, State},
    peer::{ExecuteRequest, method},
};
use prost::Message as _;
use raft::ByteStream;
use tokio::time::{Instant, sleep};

use crate::{fixture::Fixture, scripted::ScriptedFault, soon};

async fn with_container() -> (Fixture, ContainerId) {
    let rig = Fixture::new().await;
    rig.outside.world(|world| world.endless_commands = true);
    let id = rig.created_container(rig.bay().await).await;
    (rig, id)
}

async fn execute(rig: &Fixture, id: ContainerId) -> (OperationId, ByteStream<raft::Error>) {
    let (operation, index) = rig.begin_act(id, Kind::ContainerExecute).await;
    let request = ExecuteRequest { operation, index }.encode_to_vec().into();
    (operation, rig.handle.call_stream(rig.member(), method::EXECUTE, request, soon()).await.unwrap())
}

#[tokio::test(start_paused = true)]
async fn endless_commands_delay_no_action_and_their_number_is_bounded() {
    let (rig, id) = with_container().await;
    let began = Instant::now();
    for _ in 0..32 {
        execute(&rig, id).await.1.next().await.unwrap().unwrap();
    }
    let (surplus, _output) = execute(&rig, id).await;
    for kind in [Kind::ContainerReboot, Kind::ContainerStop, Kind::ContainerDelete] {
        assert_eq!(rig.act(id, kind).await.state(), State::Succeeded);
    }
    assert!(began.elapsed() < Duration::from_secs(3), "{:?}", began.elapsed());
    assert_eq!((rig.outside.count("execute"), rig.ended(surplus).await.state()), (32, State::Superseded));
}

#[tokio::test(start_paused = true)]
async fn a_command_starts_in_order_and_once_and_hides_no_change() {
    let (rig, id) = with_container().await;
    for call in ["start", "execute"] {
        rig.outside.script(call, ScriptedFault::Slow(Duration::from_secs(2)));
    }
    rig.begin_act(id, Kind::ContainerStart).await;
    let (operation, _output) = execute(&rig, id).await;
    rig.begin_act(id, Kind::ContainerReboot).await;
    for (seconds, calls) in [(1, [0, 0]), (2, [1, 0]), (2, [1, 1])] {
        sleep(Duration::from_secs(seconds)).await;
        assert_eq!(["execute", "reboot"].map(|call| rig.outside.count(call)), calls);
    }
    rig.outside.set_status(id, ContainerStatus::Stopped);
    rig.until("a poll reports the exit", |view| {
        container::query::by_id(view, id).unwrap().filter(|seen| seen.status() == ContainerStatus::Stopped)
    })
    .await;
    let rig = rig.crash().await;
    let ended = rig.ended(operation).await;
    assert!(ended.state() == State::Unknown && ended.reason.unwrap().starts_with("interrupted"));
    assert_eq!(rig.outside.count("execute"), 1);
}
