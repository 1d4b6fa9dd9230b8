//! The rows.

use super::row::{InvalidRequest, Row, Subject, body, collection, held, list, path, played, thing};

const OK: &[(u8, u16)] = &[(1, 200)];
const MADE: &[(u8, u16)] = &[(1, 201)];
const ACCEPTED: &[(u8, u16)] = &[(1, 202)];
const GONE: &[(u8, u16)] = &[(1, 204)];

const NAME: &str = r#"[{"op":"replace","path":"/name","value":"renamed"}]"#;
const SIZE: &str = r#"[{"op":"replace","path":"/node_count","value":2}]"#;

/// Patches that are invalid for every resource.
const PATCHES: &[InvalidRequest] = &[
    body(400, ""),
    body(400, "{}"),
    body(400, r#"[{"op":"move","path":"/name","from":"/x"}]"#),
    body(400, r#"[{"op":"replace","path":"/uuid","value":"x"}]"#),
    body(400, r#"[{"op":"replace","path":"/nonsense","value":"x"}]"#),
    body(400, r#"[{"op":"replace","path":"/name.x","value":"x"}]"#),
    body(400, r#"[{"op":"replace","path":"/name"}]"#),
];

/// Patches that are invalid for clusters.
const CLUSTER_PATCHES: &[InvalidRequest] = &[
    body(400, ""),
    body(400, "{}"),
    body(400, NAME),
    body(400, r#"[{"op":"replace","path":"/master_count","value":3}]"#),
    body(400, r#"[{"op":"replace","path":"/api_address","value":"x"}]"#),
    body(400, r#"[{"op":"add","path":"/node_count","value":3}]"#),
    body(400, r#"[{"op":"replace","path":"/node_count","value":0}]"#).at(9),
    body(400, r#"[{"op":"replace","path":"/labels/x","value":"y"}]"#),
];

const TEMPLATES: &[InvalidRequest] = &[
    body(400, ""),
    body(400, "[]"),
    body(400, "{}"),
    body(400, r#"{"coe":"swarm"}"#),
    body(400, r#"{"coe":"dcos","image_id":"i"}"#),
    body(400, r#"{"coe":"swarm","image_id":"i","links":null}"#),
    body(400, r#"{"coe":"swarm","image_id":"i","nonsense":1}"#),
    body(400, r#"{"coe":"swarm","image_id":"i","driver":"nonsense"}"#),
    body(403, r#"{"coe":"swarm","image_id":"i","public":true}"#),
    body(409, r#"{"coe":"swarm","image_id":"i","uuid":"{template}"}"#),
];

/// A valid body for a pod, service or replication controller.
const WORKLOAD: &str = r#"{"bay_uuid":"{pods}","manifest":"{manifest}"}"#;

/// Invalid bodies.
const WORKLOADS: &[InvalidRequest] = &[
    body(400, ""),
    body(400, "{}"),
    body(400, r#"{"bay_uuid":"{pods}"}"#),
    body(400, r#"{"bay_uuid":"{pods}","manifest":"nonsense"}"#),
    body(400, r#"{"bay_uuid":"{pods}","manifest":"kind: Job\n{manifest}"}"#),
    body(400, r#"{"bay_uuid":"{pods}","manifest":"{manifest}","nonsense":1}"#),
    body(400, r#"{"bay_uuid":"nothing","manifest":"{manifest}"}"#),
    // One of the coe swarm.
    body(400, r#"{"bay_uuid":"{home}","manifest":"{manifest}"}"#),
    body(409, r#"{"bay_uuid":"twins","manifest":"{manifest}"}"#),
];

/// The only valid patch: a whole manifest.
const MANIFEST: &str = r#"[{"op":"replace","path":"/manifest","value":"{manifest}"}]"#;

/// Invalid patches.
const MANIFESTS: &[InvalidRequest] = &[
    body(400, ""),
    body(400, "{}"),
    body(400, "[]"),
    body(400, NAME),
    body(400, r#"[{"op":"remove","path":"/manifest"}]"#),
    body(400, r#"[{"op":"replace","path":"/manifest","value":"nonsense"}]"#),
    body(400, r#"[{"op":"replace","path":"/bay_uuid","value":"{pods}"}]"#),
];

/// Further tests of workload creation.
const MAKING: &[&str] = &[
    "workloads::each_kind_shows_the_fields_clients_expect",
    "workloads::failed_create_is_a_client_or_engine_error",
    "workloads::manifest_urls_are_fetched_only_from_allowed_addresses",
];

/// Tests of the three ways to name a workload's bay.
const NAMING: &[&str] = &[
    "workloads::each_kind_is_created_shown_updated_and_deleted",
    "workloads::a_name_in_several_bays_needs_the_bay",
];

/// Every row.
pub(super) const ROWS: &[Row] = &[
    held("R-ROOT-01", &[("GET", "/")], &["http_rules::discovery_documents_need_no_token"]),
    held(
        "R-ROOT-02",
        &[("GET", "/v1")],
        &[
            "http_rules::discovery_documents_need_no_token",
            "src/rest/version::other_versions_are_not_acceptable",
        ],
    ),
    held("R-ROOT-03", &[("GET", "/healthcheck")], &["http_rules::discovery_documents_need_no_token"]),
    held(
        "R-ROOT-04",
        &[],
        &[
            "src/router::paths_match_with_and_without_slash_and_version",
            "rows::every_row_holds_and_its_page_is_current",
        ],
    ),
    held(
        "R-ROOT-05",
        &[],
        &[
            "http_rules::paths_verbs_types_and_versions",
            "src/router::unknown_paths_are_404_and_other_verbs_405",
        ],
    ),
    held(
        "R-ROOT-06",
        &[],
        &[
            "src/rest/version::the_header_names_one_version",
            "src/rest/version::other_versions_are_not_acceptable",
            "rows::every_row_holds_and_its_page_is_current",
        ],
    ),
    held(
        "R-ROOT-07",
        &[],
        &[
            "http_rules::a_token_is_needed_and_only_the_token_counts",
            "src/auth/keystone_tests::cached_tokens_survive_a_keystone_outage",
        ],
    ),
    played(
        "R-CLUS-01",
        list("/v1/clusters", OK, "cluster", true).wrong(&[path(400, "/v1/clusters?sort_key=node_count")]),
    )
    .and(&["clusters::a_cluster_is_accepted_and_shown_at_once"]),
    played("R-CLUS-02", list("/v1/clusters/detail", OK, "cluster", true)),
    played(
        "R-CLUS-03",
        collection("POST", "/v1/clusters", ACCEPTED)
            .body(r#"{"name":"{fresh}","cluster_template_id":"{template}"}"#)
            .foreign(404)
            .chief(404)
            .wrong(&[
                body(400, ""),
                body(400, "{}"),
                body(400, r#"{"cluster_template_id":"base","name":"1"}"#),
                body(400, r#"{"cluster_template_id":"base","master_count":2}"#),
                body(400, r#"{"cluster_template_id":"base","master_count":3}"#),
                body(400, r#"{"cluster_template_id":"base","stack_id":null}"#),
                body(400, r#"{"cluster_template_id":"base","nonsense":1}"#),
                body(400, r#"{"cluster_template_id":"base","node_count":0}"#).at(9),
                body(400, r#"{"cluster_template_id":"nothing"}"#).at(9),
                body(404, r#"{"cluster_template_id":"nothing"}"#),
                body(409, r#"{"cluster_template_id":"twins"}"#),
            ]),
    )
    .and(&[
        "clusters::quota_is_enforced",
        "clusters::invalid_creates_are_refused_immediately",
        "tenants::public_templates_are_seen_and_not_changed",
    ]),
    played(
        "R-CLUS-04",
        thing("GET", "/v1/clusters/{cluster}", OK).read().wrong(&[path(409, "/v1/clusters/twins")]),
    )
    .and(&[
        "clusters::a_cluster_is_accepted_and_shown_at_once",
        "operations::failed_attempts_show_their_kind",
    ]),
    played("R-CLUS-05", thing("PATCH", "/v1/clusters/{cluster}", ACCEPTED).body(SIZE).wrong(CLUSTER_PATCHES))
        .and(&["clusters::cluster_lifecycle"]),
    played(
        "R-CLUS-06",
        thing("PATCH", "/v1/clusters/{cluster}", &[(1, 400), (3, 202)])
            .query("?rollback=True")
            .body(SIZE)
            .wrong(&[path(400, "/v1/clusters/{cluster}?rollback=maybe").with(SIZE)]),
    ),
    played(
        "R-CLUS-07",
        thing("DELETE", "/v1/clusters/{cluster}", GONE)
            .wrong(&[path(409, "/v1/clusters/twins"), path(403, "/v1/clusters/{cluster}?force=true")]),
    )
    .and(&["operations::only_administrators_force_a_deletion"]),
    played(
        "R-CLUS-08",
        thing("POST", "/v1/clusters/{cluster}/actions/resize", &[(1, 406), (7, 202)])
            .body(r#"{"node_count":2}"#)
            .own()
            .wrong(&[
                body(400, ""),
                body(400, "{}"),
                body(400, r#"{"node_count":0}"#).at(9),
                body(400, r#"{"node_count":2,"nodegroup":""}"#),
                body(400, r#"{"node_count":2,"nodegroup":"default-master"}"#),
                body(404, r#"{"node_count":2,"nodegroup":"nothing"}"#),
            ]),
    )
    .and(&["actions::a_node_group_is_resized", "nodegroups::a_size_lies_within_the_bounds"]),
    played(
        "R-CLUS-09",
        thing("POST", "/v1/clusters/{cluster}/actions/upgrade", &[(1, 406), (7, 400), (8, 202)])
            .body(r#"{"cluster_template":"racks"}"#)
            .on(Subject::Grouped)
            .wrong(&[
                body(400, ""),
                body(400, "{}"),
                body(400, r#"{"cluster_template":"racks","max_batch_size":0}"#),
                path(400, "/v1/clusters/{home}/actions/upgrade").with(r#"{"cluster_template":"racks"}"#),
                body(404, r#"{"cluster_template":"nothing"}"#),
                body(404, r#"{"cluster_template":"racks","nodegroup":"nothing"}"#),
                body(409, r#"{"cluster_template":"twins"}"#),
            ]),
    )
    .and(&["actions::a_cluster_is_upgraded_to_another_template"]),
    played(
        "R-NG-01",
        list("/v1/clusters/{cluster}/nodegroups", &[(1, 406), (9, 200)], "nodegroup", true).unknown(404),
    )
    .and(&["nodegroups::groups_are_filtered_by_role_and_paged"]),
    played(
        "R-NG-02",
        thing("POST", "/v1/clusters/{cluster}/nodegroups", &[(1, 406), (9, 202)])
            .body(r#"{"name":"{fresh}","node_count":2}"#)
            .own()
            .wrong(&[
                body(400, ""),
                body(400, "{}"),
                body(400, r#"{"name":""}"#),
                body(400, r#"{"name":"g","role":"master"}"#),
                body(400, r#"{"name":"g","project_id":"a"}"#),
                body(400, r#"{"name":"g","node_count":-1}"#),
                body(400, r#"{"name":"g","node_taints":{}}"#),
                body(409, r#"{"name":"default-worker"}"#),
                body(409, r#"{"name":"g","node_count":1,"min_node_count":2}"#),
                body(409, r#"{"name":"g","node_count":2,"max_node_count":1}"#),
                body(409, r#"{"name":"g","node_labels":{"kubernetes.io/x":"y"}}"#),
                body(409, r#"{"name":"g","node_taints":[{"key":"a","effect":"Never"}]}"#),
            ]),
    )
    .and(&[
        "nodegroups::new_group_inherits_cluster_defaults",
        "nodegroups::a_cluster_without_an_address_takes_no_groups",
    ]),
    played(
        "R-NG-03",
        thing("GET", "/v1/clusters/{cluster}/nodegroups/{nodegroup}", &[(1, 406), (9, 200)]).read(),
    )
    .and(&["nodegroups::new_group_inherits_cluster_defaults"]),
    played(
        "R-NG-04",
        thing("PATCH", "/v1/clusters/{cluster}/nodegroups/{nodegroup}", &[(1, 406), (9, 202)])
            .body(r#"[{"op":"replace","path":"/min_node_count","value":1}]"#)
            .own()
            .wrong(&[
                body(400, ""),
                body(400, "{}"),
                body(400, SIZE),
                body(400, NAME),
                body(400, r#"[{"op":"replace","path":"/node_labels","value":"nonsense"}]"#),
                body(409, r#"[{"op":"replace","path":"/min_node_count","value":9}]"#),
                body(409, r#"[{"op":"add","path":"/max_node_count","value":1}]"#),
                body(409, r#"[{"op":"add","path":"/node_taints","value":"[{'key': 'a'}]"}]"#),
                path(409, "/v1/clusters/{cluster}/nodegroups/default-master")
                    .with(r#"[{"op":"add","path":"/node_labels","value":"{'a': 'b'}"}]"#),
            ]),
    )
    .and(&["nodegroups::bounds_labels_and_taints_are_patched"]),
    played(
        "R-NG-05",
        thing("DELETE", "/v1/clusters/{cluster}/nodegroups/{nodegroup}", &[(1, 406), (9, 204)])
            .own()
            .wrong(&[path(400, "/v1/clusters/{cluster}/nodegroups/default-worker")]),
    )
    .and(&["nodegroups::node_group_is_deleted"]),
    played("R-CT-01", list("/v1/clustertemplates", OK, "template", true))
        .and(&["templates::pages_are_walked_by_their_links"]),
    played("R-CT-02", list("/v1/clustertemplates/detail", OK, "template", true)),
    played(
        "R-CT-03",
        collection("POST", "/v1/clustertemplates", MADE)
            .body(r#"{"coe":"swarm","image_id":"i"}"#)
            .wrong(TEMPLATES),
    )
    .and(&[
        "templates::the_client_may_choose_the_uuid_and_names_are_not_unique",
        "drivers::template_must_name_a_known_driver",
    ]),
    played(
        "R-CT-04",
        thing("GET", "/v1/clustertemplates/{template}", OK).read().wrong(&[
            path(409, "/v1/clustertemplates/twins"),
            path(404, "/v1/clustertemplates/hidden").as_("other"),
        ]),
    )
    .and(&["tenants::public_templates_are_seen_and_not_changed"]),
    played("R-CT-05", thing("PATCH", "/v1/clustertemplates/{template}", OK).body(NAME).wrong(PATCHES)).and(
        &[
            "templates::patches_and_revisions",
            "clusters::a_cluster_is_accepted_and_shown_at_once",
            "tenants::public_templates_are_seen_and_not_changed",
        ],
    ),
    played(
        "R-CT-06",
        thing("DELETE", "/v1/clustertemplates/{template}", GONE)
            .wrong(&[path(400, "/v1/clustertemplates/base"), path(409, "/v1/clustertemplates/twins")]),
    ),
    // The cluster's creator is allowed; other readers and members of its project are not.
    played("R-CERT-01", thing("GET", "/v1/certificates/{cluster}", OK).own()).and(&[
        "certificates::cluster_has_a_ca_per_purpose_from_creation",
        "certificates::only_creator_and_admins_get_certificates",
    ]),
    played(
        "R-CERT-02",
        collection("POST", "/v1/certificates", MADE)
            .body(r#"{"cluster_uuid":"{home}","csr":"{csr}"}"#)
            .foreign(400)
            .chief(400)
            .wrong(&[
                body(400, ""),
                body(400, "{}"),
                body(400, r#"{"cluster_uuid":"{home}","csr":"nonsense"}"#),
                body(400, r#"{"cluster_uuid":"nothing","csr":"{csr}"}"#),
            ]),
    )
    .and(&["certificates::requests_are_signed", "certificates::invalid_signing_requests_are_refused"]),
    played(
        "R-CERT-03",
        thing("PATCH", "/v1/certificates/{cluster}", ACCEPTED).on(Subject::Grouped).own().wrong(&[
            body(400, "null"),
            body(400, "[]"),
            body(400, r#"{"a":1}"#),
        ]),
    )
    .and(&["actions::ca_is_rotated", "certificates::old_cas_sign_until_rotation_succeeds"]),
    played(
        "R-CRED-01",
        thing("PATCH", "/v1/credentials/{cluster}", &[(1, 406), (12, 202)])
            .on(Subject::Grouped)
            .own()
            .wrong(&[body(400, r#"{"a":1}"#), path(400, "/v1/credentials/{home}")]),
    )
    .and(&["credentials::project_member_rotates_credentials_but_admin_role_alone_cannot"]),
    played("R-QUO-01", list("/v1/quotas", OK, "project", true).admin())
        .and(&["quotas::quota_lists_use_integer_markers_and_default_to_the_project"]),
    played(
        "R-QUO-02",
        collection("POST", "/v1/quotas", MADE).body(r#"{"project_id":"{fresh}"}"#).admin().wrong(&[
            body(400, ""),
            body(400, "{}"),
            body(400, r#"{"project_id":"q","resource":"Volume"}"#),
            body(400, r#"{"project_id":"q","hard_limit":-1}"#),
            body(409, r#"{"project_id":"{project}"}"#),
        ]),
    )
    .and(&["quotas::quota_lifecycle"]),
    played(
        "R-QUO-03",
        thing("GET", "/v1/quotas/{project}/{resource}", OK).admin().nobodys().unknown(200).wrong(&[path(
            403,
            "/v1/quotas/b/Cluster",
        )
        .as_("member")]),
    )
    .also(&[("GET", "/v1/quotas/{project}")])
    .and(&["quotas::invalid_quotas_give_400"]),
    played(
        "R-QUO-04",
        thing("PATCH", "/v1/quotas/{project}/{resource}", ACCEPTED)
            .body(r#"{"hard_limit":3}"#)
            .admin()
            .nobodys()
            .wrong(&[body(400, ""), body(400, "[]"), body(400, r#"{"created_at":"2020-01-01"}"#)]),
    )
    .and(&["quotas::quota_lifecycle"]),
    played("R-QUO-05", thing("DELETE", "/v1/quotas/{project}/{resource}", GONE).admin().nobodys()),
    played(
        "R-STAT-01",
        collection("GET", "/v1/stats", OK)
            .read()
            .wrong(&[path(400, "/v1/stats?type=pod"), path(403, "/v1/stats?project_id=b")]),
    )
    .and(&["quotas::stats_count_clusters_and_all_their_nodes"]),
    played("R-MSV-01", collection("GET", "/v1/mservices", OK).admin()).and(&[
        "tenants::roles_control_access",
        "services::all_members_are_shown_as_one_where_that_is_configured",
    ]),
    played("R-FED-01", list("/v1/federations", OK, "federation", false)),
    played("R-FED-02", list("/v1/federations/detail", OK, "federation", false)),
    played(
        "R-FED-03",
        collection("POST", "/v1/federations", ACCEPTED)
            .body(r#"{"name":"{fresh}","hostcluster_id":"{home}","properties":{"dns-zone":"z"}}"#)
            .foreign(404)
            .chief(404)
            .wrong(&[
                body(400, ""),
                body(400, "{}"),
                body(400, r#"{"hostcluster_id":"{home}"}"#),
                body(400, r#"{"hostcluster_id":"{home}","properties":{"dns-zone":"z"},"nonsense":1}"#),
                body(404, r#"{"hostcluster_id":"nothing","properties":{"dns-zone":"z"}}"#),
                body(
                    404,
                    r#"{"hostcluster_id":"{home}","member_ids":["nothing"],"properties":{"dns-zone":"z"}}"#,
                ),
                body(409, r#"{"hostcluster_id":"twins","properties":{"dns-zone":"z"}}"#),
            ]),
    )
    .and(&["federations::federation_is_stored_without_side_effects"]),
    played("R-FED-04", thing("GET", "/v1/federations/{federation}", OK).read().own())
        .and(&["federations::federation_is_stored_without_side_effects"]),
    played(
        "R-FED-05",
        thing("PATCH", "/v1/federations/{federation}", ACCEPTED)
            .body(r#"[{"op":"add","path":"/member_ids","value":"{home}"}]"#)
            .own()
            .wrong(&[
                body(400, ""),
                body(400, "{}"),
                body(400, NAME),
                body(400, r#"[{"op":"replace","path":"/member_ids","value":"x"}]"#),
                body(404, r#"[{"op":"add","path":"/member_ids","value":"nothing"}]"#),
                body(404, r#"[{"op":"remove","path":"/member_ids","value":"{home}"}]"#),
            ]),
    )
    .and(&["federations::clusters_join_once_and_leave"]),
    played("R-FED-06", thing("DELETE", "/v1/federations/{federation}", GONE).own()),
    played("R-BM-01", list("/v1/baymodels", OK, "template", true))
        .and(&["templates::template_and_baymodel_are_one_object"]),
    played("R-BM-02", list("/v1/baymodels/detail", OK, "template", true)),
    played(
        "R-BM-03",
        collection("POST", "/v1/baymodels", MADE).body(r#"{"coe":"swarm","image_id":"i"}"#).wrong(TEMPLATES),
    )
    .and(&["templates::template_and_baymodel_are_one_object"]),
    played(
        "R-BM-04",
        thing("GET", "/v1/baymodels/{baymodel}", OK).read().wrong(&[path(409, "/v1/baymodels/twins")]),
    ),
    played("R-BM-05", thing("PATCH", "/v1/baymodels/{baymodel}", OK).body(NAME).wrong(PATCHES)),
    played(
        "R-BM-06",
        thing("DELETE", "/v1/baymodels/{baymodel}", GONE).wrong(&[path(400, "/v1/baymodels/base")]),
    ),
    played("R-BAY-01", list("/v1/bays", OK, "cluster", true))
        .and(&["clusters::a_cluster_is_accepted_and_shown_at_once"]),
    played("R-BAY-02", list("/v1/bays/detail", OK, "cluster", true)),
    played(
        "R-BAY-03",
        collection("POST", "/v1/bays", &[(1, 201), (2, 202)])
            .body(r#"{"name":"{fresh}","baymodel_id":"{template}"}"#)
            .foreign(400)
            .chief(400)
            .wrong(&[
                body(400, ""),
                body(400, "{}"),
                body(400, r#"{"baymodel_id":"nothing"}"#),
                body(400, r#"{"baymodel_id":"base","node_count":0}"#),
                body(400, r#"{"baymodel_id":"base","api_address":"x"}"#),
                body(409, r#"{"baymodel_id":"twins"}"#),
            ]),
    )
    .and(&["clusters::microversion_decides_bay_status_codes_and_zero_values"]),
    played("R-BAY-04", thing("GET", "/v1/bays/{bay}", OK).read().wrong(&[path(409, "/v1/bays/twins")])),
    played(
        "R-BAY-05",
        thing("PATCH", "/v1/bays/{bay}", &[(1, 200), (2, 202)]).body(SIZE).wrong(&[
            body(400, ""),
            body(400, "{}"),
            body(400, NAME),
        ]),
    ),
    played(
        "R-BAY-06",
        thing("PATCH", "/v1/bays/{bay}", &[(1, 400), (3, 202)]).query("?rollback=True").body(SIZE),
    ),
    played("R-BAY-07", thing("DELETE", "/v1/bays/{bay}", GONE).wrong(&[path(409, "/v1/bays/twins")])),
    played("R-POD-01", list("/v1/pods", OK, "pod", false).wrong(&[path(404, "/v1/pods?bay_ident=nothing")])),
    played("R-POD-02", list("/v1/pods/detail", OK, "pod", false)),
    played(
        "R-POD-03",
        collection("POST", "/v1/pods", MADE).body(WORKLOAD).foreign(400).chief(400).wrong(WORKLOADS),
    )
    .and(MAKING),
    played("R-POD-04", thing("GET", "/v1/pods/{pod}", OK).read().own())
        .also(&[("GET", "/v1/pods/{pod}/{bay}")])
        .and(NAMING),
    played("R-POD-05", thing("PATCH", "/v1/pods/{pod}", OK).body(MANIFEST).own().wrong(MANIFESTS))
        .also(&[("PATCH", "/v1/pods/{pod}/{bay}")])
        .and(NAMING),
    played("R-POD-06", thing("DELETE", "/v1/pods/{pod}", GONE).own())
        .also(&[("DELETE", "/v1/pods/{pod}/{bay}")])
        .and(NAMING),
    played(
        "R-SVC-01",
        list("/v1/services", OK, "service", false).wrong(&[path(404, "/v1/services?bay_ident=nothing")]),
    ),
    played("R-SVC-02", list("/v1/services/detail", OK, "service", false)),
    played(
        "R-SVC-03",
        collection("POST", "/v1/services", MADE).body(WORKLOAD).foreign(400).chief(400).wrong(WORKLOADS),
    )
    .and(MAKING),
    played("R-SVC-04", thing("GET", "/v1/services/{service}", OK).read().own())
        .also(&[("GET", "/v1/services/{service}/{bay}")])
        .and(NAMING),
    played("R-SVC-05", thing("PATCH", "/v1/services/{service}", OK).body(MANIFEST).own().wrong(MANIFESTS))
        .also(&[("PATCH", "/v1/services/{service}/{bay}")])
        .and(NAMING),
    played("R-SVC-06", thing("DELETE", "/v1/services/{service}", GONE).own())
        .also(&[("DELETE", "/v1/services/{service}/{bay}")])
        .and(NAMING),
    played("R-RC-01", list("/v1/rcs", OK, "rc", false).wrong(&[path(404, "/v1/rcs?bay_ident=nothing")])),
    played("R-RC-02", list("/v1/rcs/detail", OK, "rc", false)),
    played(
        "R-RC-03",
        collection("POST", "/v1/rcs", MADE).body(WORKLOAD).foreign(400).chief(400).wrong(WORKLOADS),
    )
    .and(MAKING),
    played("R-RC-04", thing("GET", "/v1/rcs/{rc}", OK).read().own())
        .also(&[("GET", "/v1/rcs/{rc}/{bay}")])
        .and(NAMING),
    played("R-RC-05", thing("PATCH", "/v1/rcs/{rc}", OK).body(MANIFEST).own().wrong(MANIFESTS))
        .also(&[("PATCH", "/v1/rcs/{rc}/{bay}")])
        .and(NAMING),
    played("R-RC-06", thing("DELETE", "/v1/rcs/{rc}", GONE).own())
        .also(&[("DELETE", "/v1/rcs/{rc}/{bay}")])
        .and(NAMING),
    played(
        "R-CON-01",
        list("/v1/containers", OK, "container", false)
            .wrong(&[path(404, "/v1/containers?bay_ident=nothing")]),
    )
    .and(&["containers::status_comes_from_the_owners_observation"]),
    played("R-CON-02", list("/v1/containers/detail", OK, "container", false)),
    played(
        "R-CON-03",
        collection("POST", "/v1/containers", MADE)
            .body(r#"{"name":"{fresh}","image":"i","bay_uuid":"{home}"}"#)
            .foreign(400)
            .chief(400)
            .wrong(&[
                body(400, ""),
                body(400, "{}"),
                body(400, r#"{"image":"i","bay_uuid":"nothing"}"#),
                body(400, r#"{"image":"i","bay_uuid":"{home}","memory":"1"}"#),
                body(400, r#"{"image":"i","bay_uuid":"{home}","nonsense":1}"#),
                body(400, r#"{"image":"missing","bay_uuid":"{home}"}"#),
                body(409, r#"{"image":"i","bay_uuid":"twins"}"#),
                body(502, r#"{"image":"mute","bay_uuid":"{home}"}"#),
                body(503, r#"{"image":"away","bay_uuid":"{home}"}"#),
            ]),
    )
    .and(&[
        "containers::container_create_stop_and_actions",
        "containers::failure_cause_decides_the_status_code",
    ]),
    played("R-CON-04", thing("GET", "/v1/containers/{container}", OK).read().own())
        .and(&["containers::status_comes_from_the_owners_observation"]),
    played("R-CON-05", thing("PATCH", "/v1/containers/{container}", OK).body(NAME).own().wrong(PATCHES)),
    played("R-CON-06", thing("DELETE", "/v1/containers/{container}", GONE).own()),
    played("R-CON-07", thing("PUT", "/v1/containers/{container}/start", OK).own())
        .and(&["containers::container_create_stop_and_actions"]),
    played("R-CON-08", thing("PUT", "/v1/containers/{container}/stop", OK).own()),
    played("R-CON-09", thing("PUT", "/v1/containers/{container}/reboot", OK).own()),
    played("R-CON-10", thing("PUT", "/v1/containers/{container}/pause", OK).own()),
    played("R-CON-11", thing("PUT", "/v1/containers/{container}/unpause", OK).on(Subject::Paused).own())
        .and(&["containers::container_create_stop_and_actions"]),
    played("R-CON-12", thing("GET", "/v1/containers/{container}/logs", OK).read().own()),
    played(
        "R-CON-13",
        thing("PUT", "/v1/containers/{container}/execute", OK).query("?command=ls+%2F").own().wrong(&[
            path(400, "/v1/containers/{container}/execute"),
            path(400, "/v1/containers/{container}/execute?command="),
            path(409, "/v1/containers/{container}/execute?command=fail"),
        ]),
    )
    .and(&["containers::container_create_stop_and_actions"]),
    played("R-NOD-01", list("/v1/nodes", OK, "node", false)),
    played("R-NOD-02", list("/v1/nodes/detail", OK, "node", false)),
    played(
        "R-NOD-03",
        collection("POST", "/v1/nodes", MADE).body(r#"{"type":"virt","name":"ignored"}"#).wrong(&[
            body(400, ""),
            body(400, "[]"),
            body(400, r#"{"nonsense":1}"#),
        ]),
    )
    .and(&["http_rules::nodes_are_a_plain_store"]),
    played("R-NOD-04", thing("GET", "/v1/nodes/{node}", OK).read().own()),
    played(
        "R-NOD-05",
        thing("PATCH", "/v1/nodes/{node}", OK)
            .body(r#"[{"op":"replace","path":"/type","value":"bare"}]"#)
            .own()
            .wrong(PATCHES),
    ),
    played("R-NOD-06", thing("DELETE", "/v1/nodes/{node}", GONE).own()),
    played("R-X509-01", list("/v1/x509keypairs", OK, "keypair", false))
        .and(&["keypairs::key_pair_lists_are_paged"]),
    played("R-X509-02", list("/v1/x509keypairs/detail", OK, "keypair", false)),
    played(
        "R-X509-03",
        collection("POST", "/v1/x509keypairs", MADE)
            .body(
                r#"{"name":"{fresh}","bay_uuid":"{home}","ca_cert":"a","certificate":"b","private_key":"c"}"#,
            )
            .foreign(400)
            .chief(400)
            .wrong(&[
                body(400, ""),
                body(400, "{}"),
                body(400, r#"{"bay_uuid":"nothing","ca_cert":"a","certificate":"b","private_key":"c"}"#),
            ]),
    )
    .and(&["keypairs::invalid_input_is_refused", "keypairs::repeated_request_creates_one_key_pair"]),
    played("R-X509-04", thing("GET", "/v1/x509keypairs/{keypair}", OK).read().own())
        .and(&["keypairs::private_key_is_shown_to_creator_and_admins"]),
    played("R-X509-05", thing("DELETE", "/v1/x509keypairs/{keypair}", GONE).own())
        .and(&["keypairs::key_pair_is_stored_and_deleted"]),
    held(
        "R-GEN-01",
        &[],
        &[
            "templates::pages_are_walked_by_their_links",
            "quotas::quota_lists_use_integer_markers_and_default_to_the_project",
            "src/rest/page::pages_concatenate_to_the_full_list",
        ],
    ),
    held(
        "R-GEN-02",
        &[],
        &[
            "templates::the_client_may_choose_the_uuid_and_names_are_not_unique",
            "rows::every_row_holds_and_its_page_is_current",
        ],
    ),
    held(
        "R-GEN-03",
        &[],
        &[
            "src/rest/patch::operations_apply_in_order",
            "src/rest/patch::dictionaries_can_be_patched_as_strings",
            "src/rest/patch::invalid_patches_are_refused",
            "src/rest/decode/literal::python_and_json_are_read",
        ],
    ),
    held(
        "R-GEN-04",
        &[],
        &[
            "src/rest/decode/fields::all_field_errors_are_reported_together",
            "src/rest/decode/fields::null_is_not_absent",
            "src/rest/decode/scalar::integers_parse_from_several_forms",
            "src/rest/decode/scalar::booleans_parse_from_strings",
            "src/rest/decode/scalar::labels_are_printed_as_python_does",
        ],
    ),
    held(
        "R-GEN-05",
        &[],
        &[
            "src/error::error_body_serves_three_client_generations",
            "src/error::the_token_check_and_versions_have_their_own_forms",
            "bad_input::bad_bodies_on_every_route",
        ],
    ),
    held(
        "R-GEN-06",
        &[],
        &[
            "rows::every_row_holds_and_its_page_is_current",
            "tenants::roles_control_access",
            "src/auth/policy/tests::defaults_decide_by_role_project_and_user",
            "src/auth/policy/golden::decisions_match_oslo_policy",
        ],
    ),
    held(
        "R-GEN-07",
        &[],
        &[
            "http_rules::links_use_the_request_host",
            "src/rest/link::forwarded_headers_count_only_when_trusted",
            "src/rest/time::timestamps_always_include_the_offset",
            "rows::every_row_holds_and_its_page_is_current",
        ],
    ),
    held(
        "R-GEN-08",
        &[],
        &["http_rules::paths_verbs_types_and_versions", "rows::every_row_holds_and_its_page_is_current"],
    ),
    held(
        "J-ROOT-01",
        &[("GET", "/livez"), ("GET", "/readyz"), ("GET", "/metrics")],
        &["http_rules::discovery_documents_need_no_token"],
    ),
    held(
        "J-ROOT-02",
        &[("GET", "/openapi.json"), ("GET", "/docs")],
        &[
            "openapi::the_document_has_every_route_and_the_page_may_read_it",
            "openapi::documented_body_fields_match_the_parsers",
        ],
    ),
    held(
        "J-CLUS-01",
        &[("DELETE", "/v1/clusters")],
        &[
            "several::bulk_delete_removes_only_matches_up_to_the_limit",
            "several::bulk_delete_ignores_other_projects_even_for_admins",
        ],
    ),
    held(
        "J-CLUS-02",
        &[],
        &[
            "dry_run::dry_run_shows_the_create_without_applying_it",
            "dry_run::dry_run_gives_the_same_errors_as_the_request",
            "dry_run::resize_patch_and_upgrade_support_dry_run",
            "dry_run::unsupported_dry_run_is_refused_without_effect",
        ],
    ),
    held("J-DRY-01", &[("POST", "/v1/dry-runs")], &["dry_run::a_sequence_builds_on_its_accepted_requests"]),
    held("J-CALLER-01", &[("GET", "/v1/caller")], &["dry_run::templates_and_containers_support_dry_run"]),
    held(
        "J-CERT-01",
        &[("GET", "/v1/clusters/{cluster}/kubeconfig")],
        &["certificates::a_kubeconfig_is_ready_to_use"],
    ),
    held(
        "J-CERT-02",
        &[],
        &[
            "certificates::a_member_without_the_key_serves_all_but_secrets",
            "certificates::member_with_wrong_key_cannot_encrypt_or_decrypt",
            "secret_leaks::no_file_holds_a_secret",
        ],
    ),
    played("J-POD-01", thing("GET", "/v1/pods/{pod}/logs", OK).read().own())
        .and(&["workloads::pod_serves_logs_and_runs_commands_once"]),
    played(
        "J-POD-02",
        thing("PUT", "/v1/pods/{pod}/execute", OK)
            .query("?command=ls+%2F")
            .own()
            .wrong(&[path(400, "/v1/pods/{pod}/execute"), path(409, "/v1/pods/{pod}/execute?command=fail")]),
    )
    .and(&["workloads::pod_serves_logs_and_runs_commands_once"]),
    held(
        "J-ROLLBACK-01",
        &[("POST", "/v1/containers/{container}/rollback")],
        &["containers::a_rollback_restores_the_last_settled_spec"],
    ),
    held(
        "J-SESSION-01",
        &[
            ("POST", "/v1/containers/{container}/sessions"),
            ("POST", "/v1/containers/{container}/sessions/{session}"),
        ],
        &["containers::a_session_runs_once_and_only_in_its_project"],
    ),
    held(
        "J-SESSION-02",
        &[("POST", "/v1/pods/{pod}/sessions"), ("POST", "/v1/pods/{pod}/sessions/{session}")],
        &["workloads::a_session_in_a_pod_runs_once_and_is_audited"],
    ),
    played("J-EVENT-01", thing("GET", "/v1/clusters/{cluster}/events", OK).read())
        .and(&["events::cluster_events_are_paged_and_access_checked"]),
    played("J-OP-01", thing("GET", "/v1/clusters/{cluster}/operations", OK).read())
        .and(&["operations::an_operation_is_shown_cancelled_and_retried"]),
    held(
        "J-OP-02",
        &[
            ("GET", "/v1/operations/{operation}"),
            ("POST", "/v1/operations/{operation}/cancel"),
            ("POST", "/v1/operations/{operation}/retry"),
        ],
        &[
            "operations::an_operation_is_shown_cancelled_and_retried",
            "operations::other_projects_see_no_operation",
        ],
    ),
    held(
        "J-OP-03",
        &[("POST", "/v1/operations/{operation}/pause"), ("POST", "/v1/operations/{operation}/resume")],
        &["actions::upgrade_pauses_and_resumes"],
    ),
    held(
        "J-ADMIN-01",
        &[
            ("GET", "/v1/jeroboam/status"),
            ("GET", "/v1/jeroboam/digest"),
            ("POST", "/v1/jeroboam/snapshot"),
            ("GET", "/v1/jeroboam/members"),
        ],
        &["admin::admins_see_raft_group_status"],
    ),
    held(
        "J-ADMIN-02",
        &[
            ("POST", "/v1/jeroboam/members/token"),
            ("POST", "/v1/jeroboam/members/{member}/promote"),
            ("POST", "/v1/jeroboam/members/{member}/demote"),
            ("POST", "/v1/jeroboam/members/{member}/remove"),
            ("POST", "/v1/jeroboam/members/{member}/drain"),
            ("POST", "/v1/jeroboam/members/{member}/undrain"),
            ("POST", "/v1/jeroboam/transfer-leader"),
        ],
        &["admin::members_are_changed_by_administrators"],
    ),
    held(
        "J-ADMIN-03",
        &[
            ("GET", "/v1/jeroboam/ownership"),
            ("POST", "/v1/jeroboam/ownership/{cluster}/pin"),
            ("POST", "/v1/jeroboam/ownership/{cluster}/unpin"),
            ("GET", "/v1/jeroboam/plan"),
            ("POST", "/v1/jeroboam/rebalance"),
        ],
        &["admin::ownership_is_planned_and_pinned_by_administrators"],
    ),
    held(
        "J-ADMIN-04",
        &[
            ("GET", "/v1/jeroboam/operations"),
            ("GET", "/v1/jeroboam/orphans"),
            ("POST", "/v1/jeroboam/clusters/{cluster}/reset-status"),
        ],
        &[
            "admin::admins_see_raft_group_status",
            "operations::second_resize_supersedes_the_first",
            "actions::upgrade_pauses_and_resumes",
        ],
    ),
    held(
        "J-ADMIN-05",
        &[("POST", "/v1/jeroboam/control"), ("GET", "/v1/jeroboam/backup")],
        &["admin::admin_commands_run_as_the_caller"],
    ),
    held(
        "J-IMPORT-01",
        &[("POST", "/v1/jeroboam/import/clustertemplate"), ("POST", "/v1/jeroboam/import/quota")],
        &[
            "import::templates_keep_their_identity_and_are_never_overwritten",
            "import::quotas_keep_their_timestamps_and_are_never_overwritten",
        ],
    ),
    held(
        "J-ADOPT-01",
        &[("POST", "/v1/jeroboam/import/cluster")],
        &[
            "adoption::a_held_cluster_keeps_its_identity_and_its_ca",
            "adoption::invalid_clusters_are_refused_with_the_reason_and_without_their_keys",
        ],
    ),
    held(
        "J-ADOPT-02",
        &[("GET", "/v1/jeroboam/adoptions/{cluster}"), ("POST", "/v1/jeroboam/adoptions/{cluster}")],
        &["adoption::only_administrators_adopt", "adoption::each_stage_permits_its_own_requests"],
    ),
    held(
        "J-EVENT-02",
        &[("GET", "/v1/jeroboam/events"), ("GET", "/v1/jeroboam/audit")],
        &["admin::admins_see_raft_group_status", "events::audit_records_stream_to_admins_with_stable_ids"],
    ),
    held(
        "J-CONSOLE-01",
        &[("GET", "/v1/clusters/{cluster}/nodes")],
        &["console::nodes_are_paged_and_hidden_from_other_projects"],
    ),
    held(
        "J-LEDGER-01",
        &[("GET", "/v1/clusters/{cluster}/resources")],
        &["join::only_a_driver_with_a_ledger_lists_resources"],
    ),
    held(
        "J-SNAPSHOT-01",
        &[
            ("GET", "/v1/clusters/{cluster}/snapshots"),
            ("POST", "/v1/clusters/{cluster}/snapshots"),
            ("GET", "/v1/clusters/{cluster}/snapshots/{snapshot}"),
            ("DELETE", "/v1/clusters/{cluster}/snapshots/{snapshot}"),
            ("POST", "/v1/clusters/{cluster}/actions/restore"),
            ("POST", "/v1/clusters/{cluster}/actions/resync"),
        ],
        &["maintenance::snapshots_are_requested_listed_and_deleted"],
    ),
    held(
        "J-ADDRESS-01",
        &[("POST", "/v1/clusters/{cluster}/actions/renew-address")],
        &["maintenance::an_address_is_renewed_only_for_its_project_and_by_a_driver_that_can"],
    ),
    held(
        "J-HIBERNATION-01",
        &[
            ("POST", "/v1/clusters/{cluster}/actions/hibernate"),
            ("POST", "/v1/clusters/{cluster}/actions/wake"),
        ],
        &["hibernation::a_hibernated_cluster_takes_settings_and_refuses_all_that_needs_a_node"],
    ),
    held(
        "J-KEYS-01",
        &[("POST", "/v1/clusters/{cluster}/actions/rotate-keys")],
        &["keys::an_action_or_a_new_value_of_the_label_rotates_all_keys"],
    ),
    held(
        "J-ACCESS-01",
        &[("POST", "/v1/clusters/{cluster}/credentials")],
        &["maintenance::a_credential_is_short_lived_and_audited"],
    ),
    held(
        "J-CATALOG-01",
        &[
            ("GET", "/v1/catalog"),
            ("PUT", "/v1/jeroboam/catalog/{template}"),
            ("GET", "/v1/jeroboam/catalog/{template}/upgrade"),
            ("POST", "/v1/jeroboam/catalog/{template}/upgrade"),
            ("DELETE", "/v1/jeroboam/catalog/{template}/upgrade"),
        ],
        &["maintenance::operators_edit_the_catalog_and_run_fleet_upgrades"],
    ),
    held(
        "J-CONSOLE-02",
        &[("GET", "/v1/jeroboam/ownership/summary")],
        &["console::ownership_summary_counts_clusters_by_owner"],
    ),
    held(
        "J-EVENT-03",
        &[("GET", "/v1/jeroboam/watch")],
        &["watching::watch_streams_project_changes_in_order_and_resumes"],
    ),
    held(
        "J-EVENT-04",
        &[("GET", "/v1/jeroboam/sinks"), ("DELETE", "/v1/jeroboam/sinks/{sink}")],
        &["events::sinks_are_shown_and_closed_by_administrators"],
    ),
];
