//! Container requests, which wait for the cluster's owner.

use serde_json::json;

use crate::{
    clusters::{settled, with_template},
    owner,
    server::Server,
};

async fn with_bay() -> Server {
    let server = with_template().await;
    owner::start(&server);
    server.post("/v1/bays", r#"{"name":"bay","baymodel_id":"t"}"#).send().await.is(201);
    settled(&server, "/v1/bays/bay", "CREATE_COMPLETE").await;
    server
}

#[tokio::test]
async fn container_create_stop_and_actions() {
    let server = with_bay().await;
    let body = r#"{"name":"c1","image_id":"busybox","bay_uuid":"bay","command":"sleep 9","memory":"512m","environment":{"A":1}}"#;
    let made = server.post("/v1/containers", body).send().await.is(201);
    let shown = made.json();
    assert_eq!(shown["status"], "Stopped");
    assert_eq!(shown["image"], "busybox");
    assert_eq!(shown["environment"], json!({"A": "1"}));
    assert_eq!(
        made.header("location").unwrap(),
        format!("http://test:9511/v1/containers/{}", shown["uuid"].as_str().unwrap())
    );

    for (action, status) in [
        ("start", "Running"),
        ("pause", "Paused"),
        ("unpause", "Running"),
        ("reboot", "Running"),
        ("stop", "Stopped"),
    ] {
        let done = server
            .ask("PUT", &format!("/v1/containers/c1/{action}"))
            .header("content-length", "0")
            .send()
            .await
            .is(200);
        assert_eq!(done.text, "null", "{action}");
        assert_eq!(server.get("/v1/containers/c1").send().await.is(200).json()["status"], status, "{action}");
    }
    server.ask("PUT", "/v1/containers/c1/unpause").send().await.is(409);
    server.get("/v1/containers/c1/start").send().await.is(405);

    assert_eq!(
        server.get("/v1/containers/c1/logs").send().await.is(200).json(),
        json!({"output": "line 1\nline 2\n"})
    );
    let run = |query: &str| server.ask("PUT", &format!("/v1/containers/c1/execute{query}"));
    assert_eq!(
        run("?command=ls+%2F").send().await.is(200).json(),
        json!({"output": "ran ls /\n", "exit_code": 0})
    );
    assert_eq!(
        run("").typed("application/x-www-form-urlencoded", "command=id").send().await.is(200).json(),
        json!({"output": "ran id\n", "exit_code": 0})
    );
    run("").send().await.is(400);
    run("?command=").send().await.is(400);
    run("?command=fail").send().await.is(409);
    run("?command=once").header("idempotency-key", "x").send().await.is(200);
    assert_eq!(
        run("?command=once").header("idempotency-key", "x").send().await.is(409).header("jeroboam-replayed"),
        Some("true")
    );

    let patch = r#"[{"op":"replace","path":"/name","value":"c2"},{"op":"replace","path":"/environment","value":"{'B': 'x'}"}]"#;
    assert_eq!(
        server.patch("/v1/containers/c1", patch).send().await.is(200).json()["environment"],
        json!({"B": "x"})
    );
    server.ask("DELETE", "/v1/containers/c2").send().await.is(204);
    server.get("/v1/containers/c2").send().await.is(404);
}

#[tokio::test]
async fn a_request_that_names_a_cluster_reaches_no_container_of_another() {
    let server = with_bay().await;
    server.post("/v1/bays", r#"{"name":"staging","baymodel_id":"t"}"#).send().await.is(201);
    settled(&server, "/v1/bays/staging", "CREATE_COMPLETE").await;
    let create = |bay: &str| {
        server
            .post("/v1/containers", &json!({"name": "db", "image": "busybox", "bay_uuid": bay}).to_string())
            .send()
    };
    let production = create("bay").await.is(201).json();
    for container in ["db", production["uuid"].as_str().unwrap()] {
        for bay in ["staging", "nowhere"] {
            let path = format!("/v1/containers/{container}?bay_ident={bay}");
            server.get(&path).send().await.is(404);
            server.patch(&path, r#"[{"op":"replace","path":"/name","value":"d"}]"#).send().await.is(404);
            server.ask("DELETE", &path).send().await.is(404);
        }
    }
    let staging = create("staging").await.is(201).json();
    assert_eq!(
        server.get("/v1/containers/db?bay_ident=staging").send().await.is(200).json()["uuid"],
        staging["uuid"]
    );
    server.ask("DELETE", "/v1/containers/db?bay_ident=staging").send().await.is(204);
    assert_eq!(server.get("/v1/containers/db").send().await.is(200).json()["uuid"], production["uuid"]);
}

#[tokio::test]
async fn a_rollback_restores_the_last_settled_spec() {
    let server = with_bay().await;
    server
        .post("/v1/containers", r#"{"name":"c","image":"busybox","bay_uuid":"bay","environment":{"A":"1"}}"#)
        .send()
        .await
        .is(201);
    server.ask("POST", "/v1/containers/c/rollback").send().await.is(409);
    let renamed = server
        .patch("/v1/containers/c", r#"[{"op":"replace","path":"/name","value":"d"}]"#)
        .send()
        .await
        .is(200)
        .json();
    assert!(renamed["rollout"].is_null());
    let patch = r#"[{"op":"remove","path":"/environment"},{"op":"add","path":"/cpus","value":"0.50"},{"op":"add","path":"/replicas","value":2}]"#;
    assert_eq!(server.patch("/v1/containers/d", patch).send().await.is(200).json()["cpus"], "0.5");
    let restored = server.ask("POST", "/v1/containers/d/rollback").send().await.is(200).json();
    assert_eq!(
        json!([restored["environment"], restored["cpus"], restored["replicas"]]),
        json!([{"A": "1"}, null, 2])
    );
}

#[tokio::test]
async fn serving_fields_are_checked_and_kept_through_a_patch() {
    let server = with_bay().await;
    let create = |fields: &str| {
        server
            .post("/v1/containers", &format!(r#"{{"name":"c","image":"i","bay_uuid":"bay",{fields}}}"#))
            .send()
    };
    for (fields, named) in [
        (r#""ports":[80]"#, "ports"),
        (r#""ports":{"80":8080}"#, "ports"),
        (r#""ports":[{"host_port":8080}]"#, "container_port"),
        (r#""ports":[{"container_port":0}]"#, "container_port"),
        (r#""ports":[{"container_port":80.5}]"#, "container_port"),
        (r#""ports":[{"container_port":80,"host_port":65536}]"#, "host_port"),
        (r#""ports":[{"container_port":80,"hostPort":8080}]"#, "hostPort"),
        (r#""ports":[{"container_port":80,"protocol":"sctp"}]"#, "protocol"),
        (r#""restart_policy":"on-failure:3""#, "restart_policy"),
        (r#""replicas":0"#, "replicas"),
        (r#""replicas":true"#, "replicas"),
        (r#""replicas":33"#, "replicas"),
        (r#""health_check":"true""#, "health_check"),
        (r#""health_check":{"command":" "}"#, "command"),
        (r#""health_check":{"command":"true","interval":"5m"}"#, "interval"),
        (r#""health_check":{"command":"true","test":[]}"#, "test"),
        (r#""registry":{"username":"u"}"#, "password"),
        (r#""registry":{"username":"u","password":["not-shown"]}"#, "password"),
        (r#""registry":"u:not-shown""#, "registry"),
    ] {
        let text = create(fields).await.is(400).text;
        assert!(text.contains(named) && !text.contains("not-shown"), "{fields}: {text}");
    }
    let fields = r#""ports":[{"container_port":53,"host_port":5353,"protocol":"udp"}],"replicas":2,"restart_policy":"unless-stopped",
        "health_check":{"command":"true"},"environment":{"A":"b"}"#;
    let mut created = create(fields).await.is(201).json();
    assert_eq!(
        created["ports"],
        json!([{"container_port": 53, "host_port": 5353, "protocol": "udp", "addresses": []}])
    );
    let mut patched = server
        .patch("/v1/containers/c", r#"[{"op":"replace","path":"/name","value":"d"}]"#)
        .send()
        .await
        .is(200)
        .json();
    for field in ["ports", "replicas", "restart_policy", "health_check", "environment"] {
        assert!(!created[field].is_null() && created[field].take() == patched[field].take(), "{field}");
    }
    server
        .patch("/v1/containers/d", r#"[{"op":"replace","path":"/replicas","value":33}]"#)
        .send()
        .await
        .is(400);
    for query in ["tail=-1", "tail=x", "follow=maybe", "replica=0", "after=x"] {
        server.get(&format!("/v1/containers/d/logs?{query}")).send().await.is(400);
    }
}

#[tokio::test]
async fn a_session_runs_once_and_only_in_its_project() {
    let server = with_bay().await;
    let created =
        server.post("/v1/containers", r#"{"image":"i","bay_uuid":"bay"}"#).send().await.is(201).json();
    let path = format!("/v1/containers/{}/sessions", created["uuid"].as_str().unwrap());
    let open = || server.post(&path, r#"{"command":"sh -c secret"}"#).header("idempotency-key", "once");
    open().as_("other").send().await.is(404);
    let events = open().send().await.is(200).text;
    assert!(
        events
            .ends_with("event: stdout\ndata: {\"data\":\"aGk=\"}\n\nevent: end\ndata: {\"exit_code\":3}\n\n"),
        "{events}"
    );
    open().send().await.is(409);
    let logged = server.get("/v1/clusters/bay/events?type=container.session").send().await.is(200);
    assert!(
        logged.json()["events"].as_array().unwrap().len() == 1 && !logged.text.contains("secret"),
        "{}",
        logged.text
    );

    let input = format!("{path}/{}", events.split('"').nth(3).unwrap());
    for (token, body, status) in [
        ("member", r#"{"data":"aGk=","offset":0}"#, 204),
        ("other", r#"{"data":"aGk=","offset":0}"#, 404),
        ("member", r#"{"data":"aGk="}"#, 400),
        ("member", r#"{"data":"h i","offset":0}"#, 400),
    ] {
        server.post(&input, body).as_(token).send().await.is(status);
    }
    server.post(&format!("{path}/99.x"), "{}").send().await.is(404);
}

#[tokio::test]
async fn failure_cause_decides_the_status_code() {
    let server = with_bay().await;
    let create = |image: &str, bay: &str| {
        server.post("/v1/containers", &format!(r#"{{"image":"{image}","bay_uuid":"{bay}"}}"#))
    };
    assert!(create("missing", "bay").send().await.is(400).text.contains("No such image"));
    let away = create("away", "bay").send().await.is(503);
    assert!(
        away.text.contains("the engine cannot be reached") && away.header("retry-after") == Some("1"),
        "{}",
        away.text
    );
    let mute = create("mute", "bay").send().await.is(502);
    assert!(
        mute.text.contains("the engine broke off") && mute.header("retry-after").is_none(),
        "{}",
        mute.text
    );
    create("fine", "nowhere").send().await.is(400);
    for bad in [
        r#"{"bay_uuid":"bay"}"#,
        r#"{"image":"i"}"#,
        r#"{"image":"i","bay_uuid":"bay","memory":"1m"}"#,
        r#"{"image":"i","bay_uuid":"bay","memory":"many"}"#,
        r#"{"image":"i","bay_uuid":"bay","environment":["a"]}"#,
        r#"{"image":"i","bay_uuid":"bay","volumes":["/data"]}"#,
    ] {
        server.post("/v1/containers", bad).send().await.is(400);
    }
    // Failed containers keep their record, with an error status.
    let rows = server.get("/v1/containers/?bay_ident=bay").send().await.is(200).json();
    let states: Vec<_> =
        rows["containers"].as_array().unwrap().iter().map(|row| row["status"].clone()).collect();
    assert_eq!(states, ["Error", "Error", "Error"]);
    server.get("/v1/containers?bay_ident=nowhere").send().await.is(404);
}

#[tokio::test]
async fn baymodel_selects_the_volume_driver() {
    let server = with_bay().await;
    let create = |bay: &str, volumes: &str| {
        server.post(
            "/v1/containers",
            &format!(r#"{{"name":"c","image":"i","bay_uuid":"{bay}","volumes":{volumes}}}"#),
        )
    };
    let two = r#"[{"mount_path":"/data","size":1},{"mount_path":"/conf","name":"conf","read_only":true}]"#;
    let shown = json!([
        {"mount_path": "/data", "read_only": false, "name": null, "size": 1, "id": null, "type": null},
        {"mount_path": "/conf", "read_only": true, "name": "conf", "size": null, "id": null, "type": null},
    ]);
    assert_eq!(create("bay", two).send().await.is(201).json()["volumes"], shown);
    let patch = |path: &str| {
        server.patch("/v1/containers/c", &format!(r#"[{{"op":"replace","path":"{path}","value":"d"}}]"#))
    };
    patch("/volumes").send().await.is(400);
    assert_eq!(patch("/command").send().await.is(200).json()["volumes"], shown);

    server
        .post("/v1/baymodels", r#"{"name":"cinder","coe":"swarm","image_id":"i","volume_driver":"cinder"}"#)
        .send()
        .await
        .is(201);
    server.post("/v1/bays", r#"{"name":"cinder","baymodel_id":"cinder"}"#).send().await.is(201);
    let given = r#"[{"mount_path":"/a","id":"0b8c6a55-2f4e-4a07-b4c5-5f7f3c9fbd10"}]"#;
    for (bay, volumes, words) in [
        ("bay", r#"[{"size":1}]"#, "volumes[0]: mount_path is mandatory"),
        ("bay", r#"[{"mount_path":"data"}]"#, "expected an absolute path"),
        ("bay", r#"[{"mount_path":"/a"},{"mount_path":"/a"}]"#, "the same mount_path"),
        ("bay", given, "has volume_driver cinder"),
        ("cinder", r#"[{"mount_path":"/a","id":"v1"}]"#, "invalid volume id"),
        ("cinder", r#"[{"mount_path":"/a"}]"#, "give each a size"),
    ] {
        let refused = create(bay, volumes).send().await.is(400).text;
        assert!(refused.contains(words), "{volumes}: {refused}");
    }
    assert_eq!(
        create("cinder", "[]").send().await.is(201).json().get("volumes"),
        None,
        "what old clients know is as it was"
    );
    let volumes = create("cinder", r#"[{"mount_path":"/a","size":3,"type":"fast"}]"#)
        .send()
        .await
        .is(201)
        .json()["volumes"]
        .clone();
    assert_eq!((&volumes[0]["size"], &volumes[0]["type"]), (&json!(3), &json!("fast")));
}

#[tokio::test]
async fn status_comes_from_the_owners_observation() {
    let server = with_bay().await;
    for name in ["plain", "vanished", "unreachable"] {
        server
            .post("/v1/containers", &format!(r#"{{"name":"{name}","image":"i","bay_uuid":"bay"}}"#))
            .send()
            .await
            .is(201);
    }
    let rows = server.get("/v1/containers").send().await.is(200).json();
    let states: Vec<_> =
        rows["containers"].as_array().unwrap().iter().map(|row| row["status"].as_str().unwrap()).collect();
    assert_eq!(states, ["Stopped", "Error", "Unknown"]);
    let stale = server
        .get("/v1/containers/vanished")
        .header("jeroboam-consistency", "stale")
        .send()
        .await
        .is(200)
        .json();
    assert_eq!(stale["status"], "Stopped");
}

#[tokio::test]
async fn container_requests_time_out() {
    let server =
        Server::start_with(|settings| settings.container_timeout = std::time::Duration::from_secs(2)).await;
    server.post("/v1/clustertemplates", r#"{"name":"t","coe":"swarm","image_id":"i"}"#).send().await.is(201);
    server.post("/v1/bays", r#"{"name":"bay","baymodel_id":"t"}"#).send().await.is(201);
    let patient = std::time::Instant::now();
    // The cluster has no owner, so the create outlives the request.
    let made =
        server.post("/v1/containers", r#"{"name":"c","image":"i","bay_uuid":"bay"}"#).send().await.is(201);
    assert_eq!(made.json()["status"], "Unknown");
    assert_eq!(
        server.ask("PUT", "/v1/containers/c/start").send().await.is(202).json()["operation"]
            .as_str()
            .unwrap()
            .len(),
        36
    );
    server.get("/v1/containers/c/logs").send().await.is(503);
    assert!(patient.elapsed() < std::time::Duration::from_secs(30));
}

#[tokio::test]
async fn a_retry_reads_a_command_that_has_not_started() {
    let server = with_bay().await;
    server.post("/v1/containers", r#"{"name":"c","image":"i","bay_uuid":"bay"}"#).send().await.is(201);
    let run = |command| {
        server
            .ask("PUT", &format!("/v1/containers/c/execute?command={command}"))
            .header("idempotency-key", command)
    };
    assert!(run("delayed").send().await.text.contains("interrupted"));
    assert_eq!(run("delayed").send().await.is(200).json()["output"], "ran delayed\n");
    assert!(run("delayed").send().await.is(409).text.contains("was run before"));
    assert!(run("abandoned").send().await.text.contains("interrupted"));
    assert!(run("abandoned").send().await.is(409).text.contains("did not run"));
    assert!(run("delayed-fail").send().await.text.contains("interrupted"));
    let as_reader = run("delayed-fail").send().await.is(409).text;
    assert!(
        as_reader.contains("Container is not running") && !as_reader.contains("idempotency"),
        "{as_reader}"
    );
    assert!(run("delayed-fail").send().await.is(409).text.contains("failed (Container is not running)"));
}

#[tokio::test]
async fn silent_exec_times_out() {
    let server = with_bay().await;
    server.post("/v1/containers", r#"{"name":"c","image":"i","bay_uuid":"bay"}"#).send().await.is(201);
    let run =
        || server.ask("PUT", "/v1/containers/c/execute?command=silent").header("idempotency-key", "once");
    run().send().await.is(503);
    assert!(run().send().await.is(409).text.contains("may have run"));
}
