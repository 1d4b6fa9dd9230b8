//! `apply` from broken states.

use std::{
    io::{BufRead as _, BufReader},
    process::Stdio,
};

use crate::{
    group::wait_until,
    tenant::{
        Tenant,
        habits::{SERVER, with_cluster},
        registry::{BUSYBOX, docker},
    },
};

fn file(name: &str, image: &str, command: &str) -> String {
    let rest = "volumes: [{mount_path: /data}], health_check: {command: ls, interval: 1}";
    format!(
        "clusters: [{{name: web, containers: [{{name: {name}, image: {image:?}, command: {command:?}, \
         {rest}}}]}}]"
    )
}

#[test]
fn the_next_run_repairs_a_failed_pull_a_failed_start_and_a_loss() {
    with_cluster(|tenant| {
        let unreachable = format!("127.0.0.1:{}/db", crate::member::free_port());
        let mut run = tenant
            .save(&file("db", &unreachable, SERVER))
            .command("apply -f f")
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        assert!(
            BufReader::new(run.stderr.take().unwrap())
                .lines()
                .any(|line| line.unwrap().ends_with("; retrying"))
        );
        run.kill().unwrap();
        run.wait().unwrap();
        tenant.save(&file("db", BUSYBOX, SERVER)).text("apply -f f");
        tenant.text("container exec db touch /data/kept");

        docker(&[
            "rm",
            "-f",
            &format!("jeroboam-{}", tenant.json("container show db")["uuid"].as_str().unwrap()),
        ]);
        let await_error = || {
            wait_until("the error is recorded", || {
                tenant.json("api get containers?problem=true")["containers"][0].is_object()
            })
        };
        await_error();
        assert!(tenant.text("apply -f f --plan").contains("+     state: \"running\""));
        tenant.text("apply -f f");

        tenant.save(&file("next", BUSYBOX, "no-such-program")).fails(
            "apply -f f --prune",
            1,
            "no-such-program",
        );
        tenant.text("container exec db test -e /data/kept");
        await_error();
        assert!(
            tenant
                .save(&file("next", BUSYBOX, SERVER))
                .text("apply -f f --prune")
                .contains("its volume \"/data\" is deleted")
        );
        tenant.text("container exec next true");
    });
}

#[test]
fn a_wrong_image_does_not_cost_the_container_whose_port_it_needs() {
    with_cluster(|tenant| {
        let ports =
            format!("ports: [{{container_port: 80, host_port: {}}}], volumes:", crate::member::free_port());
        let file = |name, image| file(name, image, SERVER).replace("volumes:", &ports);
        let names = |tenant: &Tenant| {
            Vec::from_iter(
                tenant.json("api get containers")["containers"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|row| row["name"].clone()),
            )
        };
        tenant.save(&file("old", BUSYBOX)).text("apply -f f");
        tenant.save(&file("new", "jeroboam/BUSYBOX:1")).fails(
            "apply -f f --prune",
            1,
            "invalid reference format",
        );
        assert_eq!(names(tenant), ["old"]);
        tenant.text("container exec old true");
        tenant.save(&file("new", BUSYBOX)).text("apply -f f --prune");
        assert_eq!(names(tenant), ["new"]);
    });
}

#[test]
fn runs_at_once_leave_one_object_of_each_name() {
    let tenant = Tenant::with_settings(&[]);
    let template = "templates: [{name: t, coe: swarm, driver: local, image_id: none}]";
    let cluster = "clusters: [{name: c, cluster_template_id: t}]";
    let container = "clusters: [{name: c, containers: [{name: d, image: d}]}]";
    for (kind, file) in [("template", template), ("cluster", cluster), ("container", container)] {
        tenant.save(file);
        for mut run in [(); 3].map(|()| tenant.command("apply -f f").spawn().unwrap()) {
            run.wait().unwrap();
        }
        wait_until("one is left", || tenant.json(&format!("{kind} list")).as_array().unwrap().len() == 1);
    }
    assert_eq!(tenant.text("apply -f f"), super::UNCHANGED);
}
