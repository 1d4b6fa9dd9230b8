//! Suites that try the product with other real programs.

use anyhow::{Context, Result};

use super::{conformance, selection};
use crate::{
    cargo::{self, program},
    command::{self, search_path, which},
    files::{self, cache, checkout, variable},
    install, machines, members, package,
    python::Python,
    services::{
        clients, docker,
        keystone::Keystone,
        kubernetes::Kubernetes,
        openstack::{OpenStack, USUAL},
        release::Release,
    },
    steps::Steps,
    tasks::Usage,
    wait::Cleanup,
};

/// The directory of `jeroboam` and `testkit`: the one that a variable names, or else a fresh dev build.
fn programs(name: &str) -> Result<String> {
    variable(name).map_or_else(
        || cargo::build(&["jeroboam", "testkit"]).map(|()| files::target("debug")),
        |path| Ok(files::argument(&path)),
    )
}

pub(crate) fn console(arguments: &[&str]) -> Result<()> {
    let suites = selection(arguments, &["pages", "cloud", "dev", "fleet", "keystone", "scale"])?;
    let path = install::npm()?;
    install::debian(if variable("CHROMIUM").is_some() { &["openssl"] } else { &["openssl", "chromium"] })?;
    let browser = variable("CHROMIUM").or_else(|| which("chromium")).context("chromium is missing")?;
    let mut variables =
        vec![("PATH", path), ("CHROMIUM", browser), ("JEROBOAM_BIN_DIR", programs("JEROBOAM_BIN_DIR")?)];
    let mut _keystone = Cleanup::default();
    if suites.contains(&"keystone") && variable("JEROBOAM_TEST_KEYSTONE").is_none() {
        _keystone = Keystone::shared()?.up()?;
        variables.extend(Keystone::shared()?.variables());
    }
    let _docker = suites.contains(&"dev").then(docker::up).transpose()?;
    variables.push(("BUSYBOX", docker::BUSYBOX.to_owned()));
    let files = suites.iter().map(|suite| format!("tests/console/{suite}.test.js"));
    cmd!("node --test --test-concurrency=1 --test-reporter=spec {files...}").envs(&variables).run()
}

pub(crate) fn monitoring() -> Result<()> {
    // Unpacked and not installed, because the package brings a system service.
    let root = cache("prometheus-bookworm");
    let prometheus =
        install::once(&root, "bookworm", || install::unpack(&root, "bookworm", &["download", "prometheus"]))?
            + "/usr/bin";
    let venv = Python::Current.venv("otlp-1.46.2", &["opentelemetry-proto==1.46.2"])?;
    let programs = programs("JEROBOAM_PROGRAMS")?;
    cmd!("{prometheus}/promtool check config deploy/monitoring/prometheus.yml").run()?;
    cmd!("{prometheus}/promtool test rules deploy/monitoring/alerts_test.yml").run()?;
    // The namespaces give the test its own ports and mounts, and end all its processes with it.
    let user = (!command::is_root()).then_some("--map-root-user");
    let unshare = || cmd!("unshare --net --mount --pid --fork --kill-child --mount-proc {user...}");
    if !unshare().args(["true"]).succeeds() {
        skip!("this user cannot create namespaces; run: sudo make monitoring");
    }
    let logs = cache("monitoring");
    files::clear(&logs)?;
    let check = unshare()
        .args([&format!("{venv}/bin/python"), "tests/monitoring/check.py", &logs])
        .envs(&members::kit_variables());
    let check = check
        .env("TESTKIT", &format!("{programs}/testkit"))
        .env("PATH", &format!("{prometheus}:{programs}:{}", search_path()));
    check.run().with_context(|| format!("the logs are in {logs}"))
}

pub(crate) fn import_magnum() -> Result<()> {
    let venv = Python::Current.venv("import/magnum-23.0.0", &["magnum==23.0.0", "waitress"])?;
    let client = "openstack-5.0.0";
    clients::install(&[client])?;
    cargo::build(&["jeroboam", "testkit"])?;
    // The test changes the catalog, so it gets a Keystone of its own. The other servers use the three ports
    // above it.
    let keystone = Keystone {
        run: cache("import/keystone"),
        port: files::port_variable("JEROBOAM_IMPORT_PORT", 15590)?,
        release: Release::Current,
    };
    keystone.down()?;
    let _keystone = keystone.up()?;
    let run = cache("import/run");
    files::clear(&run)?;
    let arguments =
        [cargo::member(), cache(&format!("clients/{client}/bin/openstack")), run, keystone.port.to_string()];
    let check =
        cmd!("{venv}/bin/python tests/import/check.py {arguments...}").env("PYTHONWARNINGS", "ignore");
    check.envs(&keystone.variables()).envs(&members::kit_variables()).run()
}

/// Logs and exec need a real kubelet.
pub(crate) fn kubelet() -> Result<()> {
    let kubernetes = Kubernetes::shared()?;
    let tests = || cargo::dev(&["test", "--locked", "--workspace", "--test", "*-it"]);
    tests()?.args(["--no-run"]).run()?;
    kubernetes.down()?;
    let _kubernetes = kubernetes.up(true)?;
    tests()?.args(["kubernetes::"]).envs(&kubernetes.variables()).run()
}

pub(crate) fn openstack_up(further: &[&str]) -> Result<Cleanup<'static>> {
    OpenStack::shared()?.up(&[USUAL, further].concat())
}

pub(crate) fn tests_on_openstack(variables: &[(&str, String)]) -> Result<()> {
    let tests = cargo::dev(&[
        "test",
        "--workspace",
        "--locked",
        "--test",
        "*-it",
        "real_cloud",
        "--",
        "--show-output",
    ])?;
    tests.envs(&OpenStack::shared()?.variables()).envs(variables).run()
}

/// The drivers' tests and `chaos cloud` with these arguments; then the test cloud's campaigns: both drivers,
/// zones, libvirt and Ironic.
pub(crate) fn openstack(arguments: &[&str]) -> Result<()> {
    let steps = Steps::new(crate::skips::OPENSTACK);
    let chaos = program("chaos");
    let member = program("jeroboam");
    cargo::build(&[])?;
    let cloud = openstack_up(&["barbican", "octavia"])?;
    let all_stacks = [("JEROBOAM_TEST_ALL_STACKS", "1".to_owned())];
    steps.run("drivers on a real OpenStack", || tests_on_openstack(&all_stacks))?;
    cmd!("{chaos} --jeroboam {member} cloud {arguments...}")
        .envs(&OpenStack::shared()?.variables())
        .envs(&all_stacks)
        .limit(3 * 3600)
        .run()?;
    drop(cloud);

    require_test_cloud()?;
    let previous = cargo::previous("a3c8d5e")?;
    let mut cloud = Cleanup::default();
    steps.run("a cloud whose servers boot", || test_cloud_up(&[]).map(|started| cloud = started))?;
    steps.run("the test cloud's own checks", || {
        on_test_cloud(&["in", "python", "scripts/machines/check.py"])
    })?;
    on_test_cloud(&[
        "in",
        "env",
        &format!("JEROBOAM_PREVIOUS={previous}"),
        "python",
        "tests/machines/run.py",
    ])?;
    on_test_cloud(&["in", "python", "tests/machines/mesos.py"])?;
    // A campaign leaves images and templates under names that the next one would use.
    drop(cloud);
    let cloud = test_cloud_up(&[])?;
    let released = format!("JEROBOAM_RELEASED={}", cargo::previous("728cfd8")?);
    on_test_cloud(&[
        "in",
        "env",
        "TEST_CLOUD_DRIVER=openstack",
        &released,
        "python",
        "tests/machines/run.py",
    ])?;
    drop(cloud);
    let cloud = test_cloud_up(&[])?;
    run_groups(&["node_checks", "small_addons", "minors"])?;
    on_test_cloud(&["in", "env", "TEST_CLOUD_DRIVER=openstack", "python", "tests/machines/e2e.py"])?;
    drop(cloud);
    // The guides' lists would show what another group leaves.
    let cloud = test_cloud_up(&[])?;
    run_groups(&["manual"])?;
    drop(cloud);
    // The clients' steps change the members' configuration and the roles of the driver's user.
    conformance::install_clients()?;
    let cloud = test_cloud_up(&[])?;
    run_groups(&["clients"])?;
    drop(cloud);
    let cloud = test_cloud_up(&[("TEST_CLOUD_ZONES", "1".to_owned())])?;
    run_groups(&["topology"])?;
    drop(cloud);
    let hardware = [("TEST_CLOUD_LIBVIRT", "1"), ("TEST_CLOUD_IRONIC", "1")];
    let _cloud = test_cloud_up(&hardware.map(|(name, value)| (name, value.to_owned())))?;
    run_groups(&["hardware"])?;
    steps.summarize("openstack")
}

/// Runs these groups of the cluster campaign's steps with the driver `openstack`.
fn run_groups(groups: &[&str]) -> Result<()> {
    let start = ["in", "env", "TEST_CLOUD_DRIVER=openstack", "python", "tests/machines/run.py", "prepare"];
    on_test_cloud(&[&start[..], groups, &["leftovers"]].concat())
}

/// The first steps of the cluster campaign, for both drivers.
pub(crate) fn kubeadm() -> Result<()> {
    cargo::build(&["jeroboam", "testkit"])?;
    let _cloud = test_cloud_up(&[])?;
    let steps = ["python", "tests/machines/run.py", "prepare", "create", "services", "delete_web"];
    ["heat", "openstack"].iter().try_for_each(|driver| {
        on_test_cloud(&[&["in", "env", &format!("TEST_CLOUD_DRIVER={driver}")], &steps[..]].concat())
    })
}

/// Without `steps`, it runs all of them on a new test cloud.
pub(crate) fn setup(steps: &[&str]) -> Result<()> {
    install::debian(&["ansible-core", "qemu-utils"])?;
    cargo::build(&["jeroboam", "testkit"])?;
    let packages = cache("machines/packages");
    files::clear(&packages)?;
    let member = cargo::member();
    let mut variables = vec![
        format!("JEROBOAM_PACKAGE={}", package::pack_deb(&member, &packages)?),
        format!("JEROBOAM_BINARY={member}"),
    ];
    if steps.is_empty() || steps.contains(&"upgrade") {
        variables.push(format!(
            "JEROBOAM_RELEASED_PACKAGE={}",
            package::pack_deb(&cargo::previous("728cfd8")?, &packages)?
        ));
    }
    let _cloud = if steps.is_empty() { cloud_up(&[])? } else { Cleanup::default() };
    let variables = Vec::from_iter(variables.iter().map(String::as_str));
    on_test_cloud(
        &[&["in", "env"], &variables[..], &["python", "tests/machines/first_cluster.py"], steps].concat(),
    )
}

/// The tutorial and more on the strict or the older test cloud. Without steps, it runs all on a new one.
pub(crate) fn other_cloud(arguments: &[&str]) -> Result<()> {
    let (option, steps) = match arguments {
        ["strict", steps @ ..] => ("TEST_CLOUD_STRICT", steps),
        ["older", steps @ ..] => ("TEST_CLOUD_OLDER", steps),
        _ => return Err(Usage.into()),
    };
    if steps.is_empty() && variable("TEST_CLOUD_PROGRAMS").is_none() {
        skip!("TEST_CLOUD_PROGRAMS named no directory with the cloud controller and Cinder CSI");
    }
    install::debian(&["ansible-core", "qemu-utils"])?;
    if variable("JEROBOAM_BINARY").is_none() {
        cargo::build(&["jeroboam"])?;
    }
    let member = cargo::member();
    let mut variables = vec!["TEST_CLOUD_DRIVER=openstack".to_owned(), format!("JEROBOAM_BINARY={member}")];
    if steps.is_empty() || steps.contains(&"tutorial") {
        let packages = cache("machines/packages");
        files::clear(&packages)?;
        variables.push(format!("JEROBOAM_PACKAGE={}", package::pack_deb(&member, &packages)?));
    }
    let _cloud = if steps.is_empty() { cloud_up(&[(option, "1".to_owned())])? } else { Cleanup::default() };
    let variables = Vec::from_iter(variables.iter().map(String::as_str));
    let script = ["python", "tests/machines/other_clouds.py"];
    on_test_cloud(&[&["in", "env"], &variables[..], &script, arguments].concat())
}

fn on_test_cloud(arguments: &[&str]) -> Result<()> {
    machines_task(arguments).privileged().limit(6 * 3600).run()
}

fn machines_task(arguments: &[&str]) -> command::Command {
    let xtask = command::xtask();
    cmd!("{xtask} machines {arguments...}").directory(&checkout(""))
}

/// Skips the task if the nodes' programs cannot be installed.
fn require_test_cloud() -> Result<()> {
    if install::conda_installer().is_none() { machines::programs::tools().map(drop) } else { Ok(()) }
}

/// Starts an empty test cloud with three members.
fn test_cloud_up(options: &[(&str, String)]) -> Result<Cleanup<'static>> {
    let cleanup = cloud_up(options)?;
    on_test_cloud(&["members", &cargo::member()])?;
    Ok(cleanup)
}

fn cloud_up(options: &[(&str, String)]) -> Result<Cleanup<'static>> {
    require_test_cloud()?;
    on_test_cloud(&["down"])?;
    let cleanup = Cleanup::new(|| on_test_cloud(&["down"]));
    machines_task(&["up"]).envs(options).privileged().limit(3600).run()?;
    Ok(cleanup)
}

pub(crate) fn demo() -> Result<()> {
    say!("Building (the first build takes minutes; much longer if RocksDB is compiled from source)");
    cargo::build(&["jeroboam", "demo"]).context("demo: FAIL it does not build")?;
    // The demo removes the directory unless it fails.
    let demo = program("demo");
    let directory = files::temporary()?.0.keep();
    cmd!("{demo} {directory}").run()
}
