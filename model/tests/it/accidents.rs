//! The rules of cluster version 12, each beside the behaviour of version 11: sizes after a failure, timeouts,
//! IDs, versions and users.

use model::{
    Command,
    cluster::{Status, resolved::ResolvedIds},
    command::*,
    nodegroup::NodeGroup,
    operation::{State, StepOutcome},
    template::TemplateSpec,
};

use crate::{
    rolling::{Bay, MASTER, WORKER},
    world::{World, actor, cluster_spec, id},
};

const GPU: u128 = 30;
const MINUTE: u64 = 60_000;

fn bay(version: u32, labels: &[(&str, &str)]) -> Bay {
    Bay::in_world(World::at_version(version), &["m0", "w0", "w1"], labels)
}

fn finish(bay: &mut Bay, operation: u128, state: State) {
    bay.world.end(id(operation), bay.epoch, state).unwrap();
}

#[test]
fn a_failed_resize_leaves_the_size_that_it_reached() {
    for (version, requested, nodes, size) in [
        (12, 5, vec!["m0", "w0", "w1", "w2", "w3!"], 3),
        (12, 5, vec!["m0", "w0", "w1!", "w2!"], 2),
        (12, 0, vec!["m0", "w0!"], 1),
        (12, 0, vec![], 2),
        (11, 5, vec!["m0", "w0", "w1", "w2", "w3!"], 2),
    ] {
        let mut bay = bay(version, &[]);
        bay.resize(requested, &[], 0, 50).unwrap();
        bay.see(&nodes);
        finish(&mut bay, 50, State::Failed);
        assert_eq!(bay.group(WORKER).node_count, size, "version {version}: {nodes:?}");
    }
}

#[test]
fn a_group_that_finds_no_host_is_not_part_of_other_changes() {
    for (version, size, status) in [(12, 0, Status::CreateFailed), (11, 2, Status::CreateInProgress)] {
        let mut bay = bay(version, &[]);
        let group = NodeGroup {
            id: id(GPU),
            cluster: id(10),
            name: "gpu".to_owned(),
            node_count: 2,
            ..NodeGroup::default()
        };
        bay.world.done(Command::NodeGroupCreate(NodeGroupCreate { group, operation: id(40), warning: None }));
        bay.see(&["m0", "w0", "w1", "g0!", "g1!"]);
        finish(&mut bay, 40, State::Failed);
        bay.retry(40, 41).unwrap();
        assert_eq!(
            (bay.group(GPU).node_count, bay.group(GPU).status()),
            (2, Status::CreateInProgress),
            "a retry asks for its nodes again"
        );
        finish(&mut bay, 41, State::Failed);
        bay.resize(3, &[], 0, 50).unwrap();
        assert_eq!((bay.group(GPU).node_count, bay.group(GPU).status()), (size, status));
    }
}

#[test]
fn each_batch_of_an_upgrade_has_the_whole_timeout() {
    for (version, paused, left) in [(12, false, 10), (12, true, 10), (11, false, 1)] {
        let mut bay = bay(version, &[]);
        bay.world.template(2, "swarm");
        bay.upgrade(2, 1, 50).unwrap();
        bay.world.wait(9 * MINUTE);
        bay.begin(50).unwrap();
        bay.pause(50, paused).unwrap();
        bay.end(50, StepOutcome::Done);
        bay.pause(50, false).unwrap();
        assert_eq!(
            (bay.operation(50).deadline_ms - bay.world.at_ms).div_ceil(MINUTE),
            left,
            "version {version}"
        );
    }
}

#[test]
fn an_upgrade_replaces_the_users_version_label() {
    for (version, tag, shown) in
        [(12, Some("v1.34.3"), Some("v1.34.3")), (12, None, None), (11, Some("v1.34.3"), Some("v1.33.0"))]
    {
        let mut bay = bay(version, &[("kube_tag", "v1.33.0"), ("own", "kept")]);
        let labels = tag.map(|tag| ("kube_tag".to_owned(), tag.to_owned())).into_iter().collect();
        let spec = TemplateSpec {
            coe: "swarm".to_owned(),
            image_id: "next".to_owned(),
            labels,
            ..TemplateSpec::default()
        };
        bay.world.done(Command::TemplateCreate(TemplateCreate { id: id(2), spec }));
        bay.upgrade(2, 1, 50).unwrap();
        finish(&mut bay, 50, State::Succeeded);
        for labels in [bay.cluster().wanted.labels, bay.group(MASTER).labels] {
            assert_eq!((labels.get("kube_tag").map(String::as_str), labels["own"].as_str()), (shown, "kept"));
        }
    }
}

#[test]
fn ids_are_kept_from_creation_and_change_only_with_a_finished_upgrade() {
    for (version, first, second) in [(12, Some("id-1"), Some("id-2")), (11, None, None)] {
        let mut world = World::at_version(version);
        let member = world.join(1);
        let template = world.template(1, "swarm");
        let resolved =
            Some(Box::new(ResolvedIds { image: Some("id-1".to_owned()), ..ResolvedIds::default() }));
        world.done(Command::ClusterCreate(ClusterCreate { resolved, ..cluster_spec(10, template) }));
        let mut bay = Bay { epoch: world.assign(id(10), member, 1, 0), world };
        finish(&mut bay, 1_000_010, State::Succeeded);
        let assert_image = |bay: &Bay, image: Option<&str>| {
            assert_eq!(bay.cluster().resolved.and_then(|ids| ids.image).as_deref(), image);
            assert_eq!(
                (bay.group(WORKER).resolved_image.as_deref(), bay.group(WORKER).image_id.as_deref()),
                (image, Some("i"))
            );
        };
        let upgrade = ClusterUpgrade {
            id: id(10),
            template,
            max_batch_size: 1,
            operation: id(50),
            ..ClusterUpgrade::default()
        };
        bay.world.done(Command::ClusterUpgrade(ClusterUpgrade {
            resolved_image: Some("id-2".to_owned()),
            ..upgrade
        }));
        finish(&mut bay, 50, State::Failed);
        assert_image(&bay, first);
        bay.retry(50, 51).unwrap();
        finish(&mut bay, 51, State::Succeeded);
        assert_image(&bay, second);
    }
}

#[test]
fn a_finished_rotation_of_credentials_makes_the_colleague_the_clusters_user() {
    for (version, state, moves) in
        [(12, State::Succeeded, true), (12, State::Failed, false), (11, State::Succeeded, false)]
    {
        let mut bay = bay(version, &[]);
        let colleague = Actor { user_id: "colleague".to_owned(), ..actor(&bay.cluster().project_id) };
        let rotation = ClusterCredentials { id: id(10), operation: id(50), ..ClusterCredentials::default() };
        bay.world.try_as(colleague, Command::ClusterCredentials(rotation)).unwrap();
        finish(&mut bay, 50, state);
        assert_eq!(bay.cluster().user_id == "colleague", moves, "version {version}: {state:?}");
    }
}

#[test]
fn progress_lasts_until_the_attempt_ends() {
    for (version, shown) in [(12, Some("waiting")), (11, None)] {
        let mut bay = bay(version, &[]);
        bay.resize(1, &[], 0, 50).unwrap();
        bay.begin(50).unwrap();
        for progress in [Some("waiting".to_owned()), None] {
            let renewal = StepBegin {
                operation: id(50),
                epoch: bay.epoch,
                name: "batch".to_owned(),
                goes_on: true,
                ..StepBegin::default()
            };
            bay.world.done(Command::StepBegin(StepBegin { progress, ..renewal }));
            assert_eq!(bay.operation(50).steps[0].progress.as_deref(), shown);
        }
        bay.end(50, StepOutcome::Failed);
        assert_eq!(bay.operation(50).steps[0].progress, None);
    }
}
