//! Which parts of the suite each driver passes, and why one does not apply to it.

use Cell::{By, Not};

/// What a part of the suite is to a driver.
#[derive(Debug)]
pub(super) enum Cell {
    /// These tests call it.
    By(&'static [&'static str]),
    /// It does not apply, for this reason.
    Not(&'static str),
}

/// A part of the suite.
#[derive(Debug)]
pub(super) struct Row {
    /// Its function in `src/contract`.
    pub(super) part: &'static str,
    /// What it shows.
    pub(super) shows: &'static str,
    /// One for each driver, in their order.
    pub(super) cells: &'static [Cell],
}

/// Drivers of one kind.
#[derive(Debug)]
pub(super) struct Kind {
    /// What one of them is called.
    pub(super) name: &'static str,
    /// Their names in the registry.
    pub(super) drivers: &'static [&'static str],
    /// What they have to pass.
    pub(super) rows: &'static [Row],
}

/// A file of tests, and what answers there.
#[derive(Debug)]
pub(super) struct Ground {
    /// The file in `tests`, without its ending.
    pub(super) file: &'static str,
    /// Whether that is the real thing; otherwise it is a double that speaks the same API over HTTP.
    pub(super) real: bool,
    /// What it is.
    pub(super) what: &'static str,
}

const PODS: &str = "what runs there are pods: `workloads`";
const ASKED: &str = "it is told of containers one by one, and takes no manifests";
const SOMEBODYS: &str = "its machines are somebody's, who looks after them: `without_nodes`";

pub(super) static KINDS: [Kind; 2] = [
    Kind {
        name: "engine",
        drivers: &["swarm", "swarm-mode", "kubernetes", "mesos"],
        rows: &[
            Row {
                part: "looks",
                shows: "It says its version and its machines, each once and always in the same order.",
                cells: &[
                    By(&["docker::an_engine_describes_itself"]),
                    By(&["swarm::a_swarm_keeps_the_contract_of_containers"]),
                    By(&["kubernetes/real::it_describes_itself", "kubernetes/played::machines_and_health_are_shown"]),
                    By(&["mesos::an_engine_describes_itself"]),
                ],
            },
            Row {
                part: "machines",
                shows: "It says how it is, and of each machine whether that is ready.",
                cells: &[
                    By(&["docker::an_engine_describes_itself"]),
                    By(&["swarming::a_swarm_describes_itself"]),
                    By(&["kubernetes/real::it_describes_itself", "kubernetes/played::machines_and_health_are_shown"]),
                    By(&["mesos::every_machine_is_said_to_be_well_or_not"]),
                ],
            },
            Row {
                part: "adoption",
                shows: "A container is made once, whoever asks, how often and how late; the cluster's list shows it.",
                cells: &[
                    By(&["docker::a_container_is_made_once"]),
                    By(&["swarm::a_swarm_keeps_the_contract_of_containers", "swarming::a_container_is_made_once"]),
                    Not(PODS),
                    By(&["mesos::a_container_is_made_once"]),
                ],
            },
            Row {
                part: "interruption",
                shows: "Calls that are broken off at any moment are completed by the next owner.",
                cells: &[
                    By(&["docker::an_owner_may_die_at_any_moment"]),
                    By(&["swarm::a_swarm_keeps_the_contract_of_containers", "swarming::an_owner_may_die_at_any_moment"]),
                    Not(PODS),
                    By(&["mesos::an_owner_may_die_at_any_moment"]),
                ],
            },
            Row {
                part: "life",
                shows: "Start, stop, reboot and remove lead to their states, again and again.",
                cells: &[
                    By(&["docker::a_container_lives_and_ends"]),
                    By(&["swarm::a_swarm_keeps_the_contract_of_containers", "swarming::a_container_lives_and_ends"]),
                    Not(PODS),
                    By(&["mesos::a_container_lives_and_ends"]),
                ],
            },
            Row {
                part: "pausing",
                shows: "So do pause and unpause.",
                cells: &[
                    By(&["docker::a_container_pauses"]),
                    Not("a swarm has no word for it"),
                    Not(PODS),
                    Not("Marathon has no word for it"),
                ],
            },
            Row {
                part: "volumes",
                shows: "What a container writes is there after its next start, under whichever owner, and goes with it.",
                cells: &[
                    By(&["docker::what_a_container_writes_outlives_its_process"]),
                    By(&["swarm::a_swarm_keeps_the_contract_of_containers"]),
                    Not(PODS),
                    Not("wishes for volumes are refused there, in words"),
                ],
            },
            Row {
                part: "ownership",
                shows: "No cluster's owner moves a container of another cluster, and names of users mean nothing.",
                cells: &[
                    By(&["docker::a_container_belongs_to_its_cluster"]),
                    By(&["swarm::a_swarm_keeps_the_contract_of_containers", "swarming::a_container_belongs_to_its_cluster"]),
                    Not(PODS),
                    By(&["mesos::a_container_belongs_to_its_cluster"]),
                ],
            },
            Row {
                part: "refusals",
                shows: "What is not there is gone, to remove it succeeds, and what makes no sense is refused and leaves nothing.",
                cells: &[
                    By(&["docker::senseless_wishes_are_refused"]),
                    By(&["swarm::a_swarm_keeps_the_contract_of_containers", "swarming::senseless_wishes_are_refused"]),
                    Not(PODS),
                    By(&["mesos::senseless_wishes_are_refused"]),
                ],
            },
            Row {
                part: "logs",
                shows: "Output can be read, in parts, to the end and within its bound.",
                cells: &[
                    By(&["docker::logs_are_read"]),
                    By(&["swarm::a_swarm_keeps_the_contract_of_containers"]),
                    Not("that of pods has a test of its own: `kubernetes/real::logs_and_executions_of_a_pod`"),
                    Not("Marathon keeps no output"),
                ],
            },
            Row {
                part: "executions",
                shows: "Commands run in a container, and tell their output and their exit status.",
                cells: &[
                    By(&["docker::commands_are_executed"]),
                    By(&["swarm::a_swarm_keeps_the_contract_of_containers"]),
                    Not("those in pods have a test of their own: `kubernetes/real::logs_and_executions_of_a_pod`"),
                    Not("Marathon runs no commands in what runs already"),
                ],
            },
            Row {
                part: "workloads",
                shows: "Pods, services and replication controllers are made once, led to their manifests and withdrawn; a stale owner changes nothing.",
                cells: &[
                    Not(ASKED),
                    Not(ASKED),
                    By(&["kubernetes/real::the_contract_of_workloads_holds", "kubernetes/played::the_contract_of_workloads_holds"]),
                    By(&["mesos::workloads_are_led_and_withdrawn"]),
                ],
            },
            Row {
                part: "troubled_engine",
                shows: "Silence, a failure and a lost answer are told apart, and what was made without an answer is adopted.",
                cells: &[
                    By(&["troubles::a_docker_engine"]),
                    By(&["troubles::a_manager_of_a_swarm"]),
                    By(&["kubernetes/faults::a_troubled_server"]),
                    By(&["troubles::a_marathon"]),
                ],
            },
        ],
    },
    Kind {
        name: "provisioner",
        drivers: &["local", "heat", "attach", "marathon"],
        rows: &[
            Row {
                part: "provisioner",
                shows: "A cluster is made once, whoever asks, how often and broken off when; it is found by its tag, and all of it goes, and nothing else.",
                cells: &[
                    By(&["docker::a_cluster_is_made_once"]),
                    By(&["heat::a_cluster_is_made_once"]),
                    By(&["kubernetes/played::a_cluster_is_made_once_on_a_server_of_somebody"]),
                    By(&["mesos::a_cluster_is_made_once_on_a_marathon_of_somebody"]),
                ],
            },
            Row {
                part: "nodes",
                shows: "Machines come and go with the sizes of their groups; those that are named, and no others, are removed, replaced or upgraded.",
                cells: &[
                    Not(
                        "on one engine there are none; those of `swarm-mode` have a test of their own: `swarm::a_swarm_is_made_and_resized`",
                    ),
                    By(&["heat::machines_are_worked_on_by_name"]),
                    Not(SOMEBODYS),
                    Not(SOMEBODYS),
                ],
            },
            Row {
                part: "groups",
                shows: "Node groups beside the first two are made once, are worked on and go without the others, and go with their cluster.",
                cells: &[
                    Not("a group on one engine is a number that is asked for, and a swarm of machines has the first two only"),
                    By(&["heat::node_groups_come_and_go_in_the_stack_of_their_cluster"]),
                    Not(SOMEBODYS),
                    Not(SOMEBODYS),
                ],
            },
            Row {
                part: "without_nodes",
                shows: "Who keeps no machines says so, and refuses to work on them in plain words.",
                cells: &[
                    By(&["docker::a_single_engine_says_what_it_cannot_do"]),
                    Not("it keeps machines: `nodes`"),
                    By(&["kubernetes/played::machines_of_somebodys_server_are_left_alone"]),
                    By(&["mesos::a_cluster_is_made_once_on_a_marathon_of_somebody"]),
                ],
            },
            Row {
                part: "troubled_provisioner",
                shows: "Silence, a failure and a lost answer are told apart, and what was made without an answer is adopted.",
                cells: &[
                    By(&["troubles::clusters_on_a_docker_engine"]),
                    By(&["troubles::clusters_as_stacks"]),
                    By(&["kubernetes/faults::clusters_on_a_troubled_server"]),
                    By(&["troubles::clusters_on_a_marathon"]),
                ],
            },
        ],
    },
];

/// The real ones first.
pub(super) static GROUNDS: [Ground; 9] = [
    Ground { file: "docker", real: true, what: "a Docker Engine" },
    Ground {
        file: "swarm",
        real: true,
        what: "a swarm of machines that are containers with an engine in each, where `JEROBOAM_TEST_SWARM=1` asks for it",
    },
    Ground { file: "kubernetes/real", real: true, what: "Kubernetes 1.20 or 1.34, where `JEROBOAM_TEST_KUBERNETES` names its kubeconfig" },
    Ground { file: "kubernetes/played", real: false, what: "a server of the tests' own that plays a Kubernetes API" },
    Ground { file: "kubernetes/faults", real: false, what: "the same server, with faults" },
    Ground { file: "swarming", real: false, what: "the manager of a swarm that `jepsen/src/backend` plays" },
    Ground { file: "mesos", real: false, what: "the Marathon and the Mesos master that it plays" },
    Ground { file: "heat", real: false, what: "the Keystone and the Heat that it plays" },
    Ground { file: "troubles", real: false, what: "each of these, and its Docker Engine, with faults" },
];
