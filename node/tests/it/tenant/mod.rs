//! The tenants' commands, against members with mock backends unless a module says otherwise.

mod apply;
mod encryption;
mod exec;
mod failover;
mod habits;
mod kind;
mod master_key;
mod mistakes;
mod registry;
mod rollouts;
mod servers;
mod serving;

use std::{fs, path::Path, process::Command};

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::backend::{Backend, Script, cloud};

use crate::{Member, complaint, group::BOOTSTRAP, jeroboam, member::block_on, said};

const TOKENS: &str =
    "[[token]]\ntoken = \"secret\"\nproject_id = \"demo\"\nuser_id = \"alice\"\nroles = [\"member\"]\n";
const DOCKER: &str = "template create docker --coe swarm --driver local --image none";

/// Whether the tests that boot containers of this node image are to run. If not, it reports the skip.
fn has_nodes(image: &str) -> bool {
    let is_asked = std::env::var_os("JEROBOAM_TEST_NODES").is_some();
    if !is_asked {
        println!("SKIPPED: JEROBOAM_TEST_NODES is not set; `make test-full` boots nodes of {image}");
    }
    is_asked
}

/// A tenant without an administrator's rights.
struct Tenant {
    members: Vec<Member>,
    backend: Backend,
    directory: TempDir,
}

impl Tenant {
    fn new(count: usize, settings: impl Fn(&Backend, &Path) -> Vec<(String, String)>) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let backend = block_on(Backend::start_cloud()).unwrap();
        let files = [
            ("api.tokens", TOKENS.to_owned()),
            ("secrets.key_file", ::secrets::Keyring::generate().unwrap().text().unwrap().to_string()),
        ];
        let mut members: Vec<Member> = Vec::new();
        for number in 1..=count {
            let mut member = Member::new(&directory.path().join(number.to_string()));
            for (key, text) in &files {
                fs::write(directory.path().join(key), text).unwrap();
                member.set(key, directory.path().join(key).to_str().unwrap());
            }
            member.settings.extend(settings(&backend, directory.path()));
            match members.first() {
                None => member.start(&BOOTSTRAP),
                Some(first) => member.start(&["--token", &crate::group::token(first)]),
            }
            member.status_with(&format!("{number} of {number} voters up"));
            members.push(member);
        }
        Self { members, backend, directory }
    }

    /// With pages of two objects.
    fn with_mocks(count: usize) -> Self {
        let pages = || ("api.max_page_size".to_owned(), "2".to_owned());
        Self::new(count, |backend, directory| {
            backend.member_settings(directory).unwrap().into_iter().chain([pages()]).collect()
        })
    }

    fn urls(&self) -> String {
        Vec::from_iter(self.members.iter().map(|member| format!("http://{}", member.address))).join(",")
    }

    fn command(&self, line: &str) -> Command {
        let mut command = jeroboam(&[]);
        command.args(shlex::split(line).unwrap()).env("JEROBOAM_URL", self.urls()).env("OS_TOKEN", "secret");
        command.current_dir(&self.directory);
        command
    }

    #[track_caller]
    fn text(&self, line: &str) -> String {
        said(&self.command(line).output().unwrap())
    }

    #[track_caller]
    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.text(&format!("{line} --json"))).unwrap()
    }

    /// Returns standard error.
    #[track_caller]
    fn fails(&self, line: &str, status: i32, message: &str) -> String {
        let output = self.command(line).output().unwrap();
        assert!(
            output.status.code() == Some(status) && complaint(&output).contains(message),
            "{line}: {output:?}"
        );
        String::from_utf8(output.stderr).unwrap()
    }
}

#[test]
fn templates_keep_odd_names_and_all_pages_are_listed() {
    let tenant = Tenant::with_mocks(1);
    let names = ["a/b?c#d", "$(touch hacked) x", "50% é", "e\u{1b}[2J", "plain"];
    for name in names.map(|name| shlex::try_quote(name).unwrap()) {
        tenant.text(&format!(
            "template create {name} --coe swarm --driver local --image none --label a=b=c --field \
             tls_disabled=true"
        ));
        let shown = tenant.json(&format!("template show {name}"));
        assert_eq!([&shown["labels"], &shown["tls_disabled"]], [&json!({"a": "b=c"}), &json!(true)]);
    }
    assert_eq!(
        Vec::from_iter(
            tenant.json("template list").as_array().unwrap().iter().map(|row| row["name"].clone())
        ),
        names
    );
    assert!(tenant.text("template list").contains("e\\u{1b}[2J"));
    let updated = tenant.json("template update plain labels/d=e image_id=next --remove labels/a");
    assert_eq!([&updated["labels"], &updated["image_id"]], [&json!({"d": "e"}), &json!("next")]);
    tenant.fails("template update plain image_id=a image_id=b", 2, "image_id is given twice");
    tenant.fails("template create t --coe swarm --image a --field image_id=b", 2, "image_id is given twice");
    tenant.fails("template create t --coe swarm --image a --field imgae=b", 1, "imgae");
    tenant.fails("template delete ..", 2, "cannot be used as a name");
    assert_eq!(tenant.text("template delete 'a/b?c#d'"), "template a/b?c#d is deleted\n");
    tenant.fails("template show 'a/b?c#d'", 1, "could not be found (HTTP 404)");

    let complete = |line: &str| {
        let program = env!("CARGO_BIN_EXE_jeroboam");
        let script = "source <($0 completion bash); COMP_LINE=$1 COMP_POINT=${#1}; read -ra COMP_WORDS \
                      <<<$1; COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
            _jeroboam_with_names $0 \"${COMP_WORDS[-1]}\" \"${COMP_WORDS[-2]}\"; eval \"printf '%s\\n' \
                      ${COMPREPLY[*]}\"";
        let mut bash = crate::member::isolated(Command::new("bash"));
        said(
            &bash
                .args(["-c", script, program, line])
                .env("OS_TOKEN", "secret")
                .env("LC_ALL", "C.UTF-8")
                .current_dir(&tenant.directory)
                .output()
                .unwrap(),
        )
    };
    assert_eq!(
        complete(&format!("jeroboam cluster create web --url {} -t ", tenant.urls())),
        "$(touch hacked) x\n50% é\nplain\n"
    );
    assert_eq!(complete(&format!("jeroboam template --url={} show pl", tenant.urls())), "plain\n");
    assert!(!tenant.directory.path().join("hacked").exists());
}

#[test]
fn a_cluster_and_its_node_groups_change_and_a_failure_ends_the_wait() {
    let tenant = Tenant::with_mocks(1);
    for name in ["old", "new"] {
        let image =
            tenant.backend.cloud(|cloud| cloud.resources.add("images", json!({"name": name})))["id"].take();
        tenant.text(&format!(
            "template create {name} --coe swarm-mode --driver heat --image {image} --field \
             docker_volume_size=1 --external-network public --label a=1"
        ));
    }
    assert!(tenant.text("cluster create web -t old --plan").ends_with("Nothing was changed.\n"));
    assert_eq!(tenant.json("cluster list"), json!([]));
    let kind = |line: &str| tenant.json(&format!("{line} --wait"))["operation"]["kind"].clone();
    assert_eq!(kind("cluster create web -t old --nodes 2 --label b=2"), "cluster.create");
    assert_eq!(tenant.json("cluster show web")["labels"], json!({"a": "1", "b": "2"}));
    assert_eq!(kind("nodegroup create web pool --nodes 1 --max-nodes 3"), "nodegroup.create");
    assert_eq!(kind("nodegroup resize web pool 2"), "cluster.resize");
    assert_eq!(tenant.text("nodegroup update web pool max_node_count=5 --wait").lines().count(), 1);
    let pool = tenant.json("nodegroup show web pool");
    assert_eq!([&pool["node_count"], &pool["max_node_count"]], [2, 5]);
    assert_eq!(tenant.json("completion bash --names 'jeroboam nodegroup show web p'"), json!(["pool"]));
    assert_eq!(tenant.json("cluster nodes web").as_array().unwrap().len(), 5);
    assert_eq!(kind("nodegroup delete web pool"), "nodegroup.delete");
    tenant.fails("cluster snapshot create web --wait", 1, "(HTTP 400)");
    assert!(tenant.text("cluster ca web").starts_with("-----BEGIN CERTIFICATE-----"));

    let healthy = tenant.backend.script();
    tenant.backend.play(Script { stack_failed: 100, ..healthy.clone() });
    tenant.fails("cluster resize web 3 --wait", 1, "ended as FAILED: ");
    tenant.fails("cluster wait web", 1, "its status is UPDATE_FAILED: ");
    tenant.backend.play(healthy);
    let failed =
        tenant.json("cluster operation list web --state failed")[0]["operation"].as_str().unwrap().to_owned();
    assert!(tenant.text(&format!("cluster operation show {failed}")).contains("provision.update"));
    assert_eq!(tenant.json(&format!("cluster operation retry {failed} --wait"))["state"], "SUCCEEDED");
    assert_eq!(tenant.json("cluster list --status '*_COMPLETE'")[0]["node_count"], 3);
    assert_eq!(tenant.json("cluster upgrade web new --plan")["operation"]["kind"], "cluster.upgrade");

    let uuid = tenant.json("cluster delete web")["cluster"].as_str().unwrap().to_owned();
    assert!(
        tenant
            .text(&format!("cluster events {uuid} --follow"))
            .lines()
            .last()
            .unwrap()
            .contains("cluster.deleted")
    );
    tenant.text(&format!("cluster wait {uuid}"));
    tenant.fails(&format!("cluster wait {failed}"), 1, "could not be found");
    tenant.fails("cluster list --data-dir .", 2, "cannot be combined");
}

#[test]
fn containers_and_pods_get_their_arguments_unchanged() {
    let tenant = Tenant::with_mocks(1);
    tenant.text(DOCKER);
    tenant.text("cluster create docker -t docker --wait");
    tenant.text(
        "container run --cluster docker --name web -e A=b=c --memory 64m busybox sh -c 'echo \"$A\"' --json \
         -d",
    );
    let shown = tenant.json("container show web");
    assert_eq!(
        shlex::split(shown["command"].as_str().unwrap()).unwrap(),
        ["sh", "-c", "echo \"$A\"", "--json", "-d"]
    );
    assert_eq!([&shown["environment"]["A"], &shown["memory"], &shown["status"]], ["b=c", "64m", "Running"]);
    for (action, status) in
        [("pause", "Paused"), ("unpause", "Running"), ("stop", "Stopped"), ("restart", "Running")]
    {
        tenant.text(&format!("container {action} web --cluster docker"));
        assert_eq!(tenant.json("container list")[0]["status"], status);
    }
    assert_eq!(tenant.text("container delete web"), "container web is deleted\n");

    tenant.text("template create k8s --coe kubernetes --driver attach --image none");
    tenant.text("cluster create k8s -t k8s --wait");
    let manifest = |image: &str| {
        format!(
            "apiVersion: v1\nkind: Pod\nmetadata:\n  name: web\nspec:\n  containers:\n  - name: web\n    \
             image: {image}\n"
        )
    };
    // As Windows saves it.
    let saved = Vec::from_iter(
        format!("\u{feff}{}", manifest("one").replace('\n', "\r\n"))
            .encode_utf16()
            .flat_map(u16::to_le_bytes),
    );
    let file = tenant.directory.path().join("pod.yaml");
    fs::write(&file, saved).unwrap();
    assert_eq!(tenant.text("pod create --cluster k8s -f pod.yaml"), "pod web is created\n");
    fs::write(&file, manifest("two")).unwrap();
    said(&tenant.command("pod update web -f -").stdin(fs::File::open(file).unwrap()).output().unwrap());
    assert_eq!(tenant.json("pod list --cluster k8s")[0]["images"], json!(["two"]));
    tenant.fails("service create --cluster k8s -f pod.yaml", 1, "(HTTP 400)");
    tenant.fails("rc create --cluster k8s -f missing.yaml", 2, "missing.yaml");
    tenant.text("pod delete web");
    assert_eq!(tenant.json("api get pods")["pods"], json!([]));
}

#[test]
fn the_driver_openstack_shows_its_plan_and_the_stage_of_each_node() {
    let tenant = Tenant::new(1, |backend, directory| {
        backend.cloud(cloud::Cloud::add_test_resources);
        fs::write(directory.join("password"), cloud::PASSWORD).unwrap();
        let identity = backend.identity();
        let password = directory.join("password").display().to_string();
        let login = [
            ("auth_url", identity.as_str()),
            ("user", "demo"),
            ("project", "demo"),
            ("password_file", &password),
        ];
        let settings =
            login.into_iter().chain([("api_url", "https://127.0.0.1:1"), ("api_cidr", "127.0.0.0/8")]);
        settings.map(|(key, value)| (format!("drivers.openstack.{key}"), value.to_owned())).collect()
    });
    tenant.text(
        "template create k8s --coe kubernetes --image atomic --flavor m1.small --master-flavor m1.small \
         --external-network public",
    );
    let plan = tenant.text("cluster create web -t k8s --nodes 2 --plan");
    assert!(plan.matches("\ncreate ").count() == 3 && plan.contains("3 instances"), "{plan}");
    tenant.text("cluster create web -t k8s");
    // No server of the fake cloud joins.
    crate::group::wait_until("the master boots", || {
        tenant.text("cluster resources web").contains(" booting")
    });
    assert!(
        tenant.fails("cluster wait web --timeout 1s", 1, "timed out").contains("node master-000000: booting")
    );

    tenant.fails("cluster kubeconfig web --role viewer --file config", 1, "no api_address yet");
    assert!(!tenant.directory.path().join("config").exists());

    let open = tenant.json("cluster operation list web")[0]["operation"].as_str().unwrap().to_owned();
    assert_eq!(tenant.json(&format!("cluster operation cancel {open}"))["state"], "CANCELLED");
    tenant.fails("cluster wait web", 1, "CREATE_FAILED");
}

/// A silent Docker Engine delays the announcement by two seconds.
#[test]
fn a_member_accepts_a_cluster_before_it_has_announced_its_drivers() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("tcp://{}", silent.local_addr().unwrap());
    let tenant = Tenant::new(1, |_, _| vec![("drivers.docker.endpoint".to_owned(), endpoint.clone())]);
    tenant.text(DOCKER);
    tenant.text("cluster create web -t docker");
    assert_eq!(tenant.json("cluster show web")["status"], "CREATE_IN_PROGRESS");
}
