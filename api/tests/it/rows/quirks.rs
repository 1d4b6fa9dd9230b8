//! The quirks of Magnum's API, and the tests that cover them.

/// A behaviour that a server built from the documentation alone would get wrong.
#[derive(Debug)]
pub(super) struct Quirk {
    pub(super) what: &'static str,
    /// The tests that cover it. If there are none, `why` gives the reason.
    pub(super) tests: &'static [&'static str],
    pub(super) why: &'static str,
}

const fn kept(what: &'static str, tests: &'static [&'static str]) -> Quirk {
    Quirk { what, tests, why: "" }
}

const fn not(what: &'static str, why: &'static str) -> Quirk {
    Quirk { what, tests: &[], why }
}

const ROWS: &str = "rows::every_row_holds_and_its_page_is_current";

/// All fifty.
pub(super) const QUIRKS: &[Quirk] = &[
    kept(
        "a request without a version header uses 1.1, not the newest version",
        &["src/rest/version::the_header_names_one_version"],
    ),
    kept(
        "the version header has one service and one version; three service names are accepted, and the \
         response uses one",
        &[
            "src/rest/version::the_header_names_one_version",
            "src/rest/version::other_versions_are_not_acceptable",
        ],
    ),
    kept(
        "`latest` works with any service name; `/` ignores the header, `/v1` does not",
        &["src/rest/version::the_header_names_one_version", "http_rules::discovery_documents_need_no_token"],
    ),
    kept(
        "stats, quotas, CA rotation and node metadata are documented with a minimum version but have none",
        &[ROWS],
    ),
    kept(
        "an accepted request returns 202 with an ID, a node group 202 with the whole object, a template 201 \
         with its location, a deletion 204",
        &[ROWS, "nodegroups::new_group_inherits_cluster_defaults"],
    ),
    kept(
        "a quota is updated with a plain object, everything else with a JSON patch of type \
         `application/json`",
        &["quotas::quota_lifecycle", "http_rules::paths_verbs_types_and_versions"],
    ),
    kept(
        "patch values are strings or integers, dictionaries are encoded in strings, and paths have no dots",
        &[
            "src/rest/patch::dictionaries_can_be_patched_as_strings",
            "src/rest/patch::invalid_patches_are_refused",
        ],
    ),
    kept(
        "`add` on an existing value is an error; `remove /node_count` means 1",
        &["src/rest/patch::invalid_patches_are_refused", "clusters::cluster_lifecycle"],
    ),
    kept("only a cluster's size and health can be patched", &["clusters::cluster_lifecycle"]),
    kept(
        "a patched size is that of the default workers, a shown size the sum of all workers; stats also \
         count masters",
        &["nodegroups::a_size_lies_within_the_bounds", "quotas::stats_count_clusters_and_all_their_nodes"],
    ),
    kept(
        "`merge_labels` is always shown as false",
        &[
            "clusters::a_cluster_is_accepted_and_shown_at_once",
            "nodegroups::new_group_inherits_cluster_defaults",
        ],
    ),
    kept(
        "labels are returned as strings, formatted as in Python",
        &[
            "clusters::a_cluster_is_accepted_and_shown_at_once",
            "src/rest/decode/scalar::labels_are_printed_as_python_does",
        ],
    ),
    kept(
        "null differs from absent: a timeout stays null, a size becomes 1, and labels default to the \
         template's",
        &["clusters::a_cluster_is_accepted_and_shown_at_once", "src/rest/decode/fields::null_is_not_absent"],
    ),
    kept(
        "numbers may be sent as strings, also in patches",
        &["src/rest/decode/scalar::integers_parse_from_several_forms", "clusters::cluster_lifecycle"],
    ),
    kept("trailing slashes are common, also before a query", &[ROWS]),
    kept(
        "unknown parameters and unknown fields return 400",
        &[ROWS, "src/rest/decode/fields::all_field_errors_are_reported_together"],
    ),
    kept(
        "names are not unique, and an ambiguous one returns 409; unlike Magnum, any spelling of a UUID is \
         found",
        &["templates::the_client_may_choose_the_uuid_and_names_are_not_unique", ROWS],
    ),
    kept(
        "administrators can read and change all projects' clusters and templates, but no other objects",
        &[ROWS, "tenants::administrators_see_all_clusters_and_templates"],
    ),
    kept(
        "another user of the project may delete a cluster, but not read its CA",
        &["certificates::only_creator_and_admins_get_certificates"],
    ),
    kept(
        "the admin role alone does not allow replacing credentials",
        &["credentials::project_member_rotates_credentials_but_admin_role_alone_cannot"],
    ),
    kept(
        "a template in use accepts a change to one harmless field at a time",
        &[
            "clusters::a_cluster_is_accepted_and_shown_at_once",
            "tenants::public_templates_are_seen_and_not_changed",
        ],
    ),
    kept(
        "a client may choose a template's ID; a cluster's ID and status in a request are ignored",
        &["templates::the_client_may_choose_the_uuid_and_names_are_not_unique"],
    ),
    kept(
        "`next` is present whenever a page is full, and here it keeps the filters; quota markers are \
         integers",
        &[
            "templates::pages_are_walked_by_their_links",
            "quotas::quota_lists_use_integer_markers_and_default_to_the_project",
        ],
    ),
    kept("lists are sorted by stored fields only, so not by `node_count`", &[ROWS]),
    kept(
        "an unknown reference in a body usually returns 400; an unknown template returns 404 from 1.10",
        &["clusters::microversion_decides_bay_status_codes_and_zero_values"],
    ),
    kept(
        "an invalid node group returns 409, an exceeded quota 403, deleting a default group 400, a size out \
         of bounds 400",
        &[ROWS, "nodegroups::a_size_lies_within_the_bounds", "clusters::quota_is_enforced"],
    ),
    kept(
        "error bodies have three generations, and another form for token errors",
        &[
            "src/error::error_body_serves_three_client_generations",
            "src/error::the_token_check_and_versions_have_their_own_forms",
        ],
    ),
    kept(
        "an error's title ends at its first full stop",
        &["src/error::error_body_serves_three_client_generations"],
    ),
    kept(
        "`cilium` is accepted for Kubernetes only",
        &["src/resource/template/common::invalid_fields_are_named"],
    ),
    kept(
        "the number of masters is odd, and more than one need a load balancer",
        &["clusters::invalid_creates_are_refused_immediately"],
    ),
    kept(
        "a cluster and its two node groups are one log entry",
        &["nodegroups::a_cluster_without_an_address_takes_no_groups"],
    ),
    kept(
        "a resize is accepted while another one runs, any other patch is not",
        &["operations::second_resize_supersedes_the_first"],
    ),
    kept(
        "`nodes_to_remove` may hold indices; Magnum ignores unknown entries, here they return 400",
        &["actions::a_node_group_is_resized"],
    ),
    kept(
        "a CA is valid for five years, and signs the subject that the request names",
        &["certificates::requests_are_signed", "certificates::a_kubeconfig_is_ready_to_use"],
    ),
    kept(
        "an unknown critical extension returns 400; other unknown extensions are dropped",
        &["certificates::invalid_signing_requests_are_refused", "certificates::requests_are_signed"],
    ),
    kept(
        "requests that replace CAs or credentials have no body, and any content type",
        &[
            "credentials::project_member_rotates_credentials_but_admin_role_alone_cannot",
            "actions::ca_is_rotated",
        ],
    ),
    kept(
        "a pod's cluster can be named in three ways",
        &[
            "workloads::each_kind_is_created_shown_updated_and_deleted",
            "workloads::a_name_in_several_bays_needs_the_bay",
        ],
    ),
    kept(
        "containers are created stopped, `start` returns `null`, and `execute` takes its command in the \
         query",
        &["containers::container_create_stop_and_actions"],
    ),
    kept(
        "a container's image field has two names; memory has a unit",
        &["containers::container_create_stop_and_actions"],
    ),
    kept("`services` are Kubernetes services, `mservices` are the conductor's", &[ROWS]),
    kept(
        "pods are in the namespace `default`, here unless their manifest names another; a patch replaces \
         them",
        &[
            "../lib/manifest/src/read::yaml_and_json_give_the_same_manifest",
            "workloads::each_kind_is_created_shown_updated_and_deleted",
        ],
    ),
    not(
        "key pairs showed private keys to every user",
        "not reproduced: only their owner and administrators see them, `R-X509-04`",
    ),
    kept(
        "at 1.1, bay responses have the whole object, including links",
        &["clusters::microversion_decides_bay_status_codes_and_zero_values"],
    ),
    not(
        "servers of 2015 refused patches to 0, an empty string and false",
        "not reproduced: no client needs the refusal",
    ),
    kept(
        "an OpenStack test expects exactly one service, with the ID 1",
        &["services::all_members_are_shown_as_one_where_that_is_configured"],
    ),
    not(
        "the autoscaler calls Heat as well as Magnum",
        "outside this API: the `heat` driver provides the stack",
    ),
    kept(
        "Terraform mixes 1.1 and 1.9, and sends labels as `k=v,k=v`",
        &["src/rest/patch::dictionaries_can_be_patched_as_strings", ROWS],
    ),
    kept(
        "the newest Magnum supports only `kubernetes`; here every COE is supported",
        &[
            "drivers::triplets_and_names_resolve_to_a_driver",
            "src/resource/cluster/driver::templates_for_magnums_drivers_get_the_default_driver",
        ],
    ),
    kept(
        "links and `next` use the request's host",
        &["http_rules::links_use_the_request_host", "templates::pages_are_walked_by_their_links"],
    ),
    kept(
        "timestamps have an offset, and `updated_at` is null at first",
        &[
            "src/rest/time::timestamps_always_include_the_offset",
            "templates::template_and_baymodel_are_one_object",
        ],
    ),
];
