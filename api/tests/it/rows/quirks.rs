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

const ROWS: &str = "rows::every_row_is_kept_and_the_page_says_how";

/// All fifty.
pub(super) const QUIRKS: &[Quirk] = &[
    kept("a request without a version header uses 1.1, not the newest version", &["src/rest/version::the_header_names_one_version"]),
    kept(
        "the version header has one service and one version; three service names are accepted, and the response uses one",
        &["src/rest/version::the_header_names_one_version", "src/rest/version::everything_else_is_not_acceptable"],
    ),
    kept(
        "`latest` works with any service name; `/` ignores the header, `/v1` does not",
        &["src/rest/version::the_header_names_one_version", "http_rules::documents_need_no_token"],
    ),
    kept("stats, quotas, CA rotation and node metadata are documented with a minimum version but have none", &[ROWS]),
    kept(
        "an accepted request returns 202 with an ID, a node group 202 with the whole object, a template 201 with its location, a deletion 204",
        &[ROWS, "nodegroups::a_group_is_made_with_what_its_cluster_has"],
    ),
    kept(
        "a quota is updated with a plain object, everything else with a JSON patch of type `application/json`",
        &["quotas::a_quota_from_its_making_to_its_end", "http_rules::paths_verbs_types_and_versions"],
    ),
    kept(
        "patch values are strings or integers, dictionaries are encoded in strings, and paths have no dots",
        &["src/rest/patch::dictionaries_travel_in_texts", "src/rest/patch::what_is_wrong_is_refused"],
    ),
    kept(
        "`add` on an existing value is an error; `remove /node_count` means 1",
        &["src/rest/patch::what_is_wrong_is_refused", "clusters::a_cluster_lives_through_its_operations"],
    ),
    kept("only a cluster's size and health can be patched", &["clusters::a_cluster_lives_through_its_operations"]),
    kept(
        "a patched size is that of the default workers, a shown size the sum of all workers; stats also count masters",
        &["nodegroups::a_size_lies_within_the_bounds", "quotas::stats_count_clusters_and_all_their_machines"],
    ),
    kept(
        "`merge_labels` is always shown as false",
        &["clusters::a_cluster_is_accepted_and_shown_at_once", "nodegroups::a_group_is_made_with_what_its_cluster_has"],
    ),
    kept(
        "labels are returned as strings, formatted as in Python",
        &["clusters::a_cluster_is_accepted_and_shown_at_once", "src/rest/decode/scalar::labels_are_printed_as_python_does"],
    ),
    kept(
        "null differs from absent: a timeout stays null, a size becomes 1, and labels default to the template's",
        &["clusters::a_cluster_is_accepted_and_shown_at_once", "src/rest/decode/fields::null_is_not_absent"],
    ),
    kept(
        "numbers may be sent as strings, also in patches",
        &["src/rest/decode/scalar::integers_come_in_many_dresses", "clusters::a_cluster_lives_through_its_operations"],
    ),
    kept("trailing slashes are common, also before a query", &[ROWS]),
    kept("unknown parameters and unknown fields return 400", &[ROWS, "src/rest/decode/fields::all_complaints_come_at_once"]),
    kept(
        "names are not unique, and an ambiguous one returns 409; unlike Magnum, any spelling of a UUID is found",
        &["templates::the_client_may_choose_the_uuid_and_names_are_not_unique", ROWS],
    ),
    kept(
        "administrators can read and change all projects' clusters and templates, but no other objects",
        &[ROWS, "tenants::administrators_see_all_clusters_and_templates"],
    ),
    kept(
        "another user of the project may delete a cluster, but not read its CA",
        &["certificates::only_whoever_made_a_cluster_and_administrators_have_its_certificates"],
    ),
    kept(
        "the admin role alone does not allow replacing credentials",
        &["credentials::members_replace_them_and_an_administrator_alone_does_not"],
    ),
    kept(
        "a template in use accepts a change to one harmless field at a time",
        &["clusters::a_cluster_is_accepted_and_shown_at_once", "tenants::public_templates_are_seen_and_not_changed"],
    ),
    kept(
        "a client may choose a template's ID; a cluster's ID and status in a request are ignored",
        &["templates::the_client_may_choose_the_uuid_and_names_are_not_unique"],
    ),
    kept(
        "`next` is present whenever a page is full, and here it keeps the filters; quota markers are integers",
        &["templates::pages_are_walked_by_their_links", "quotas::lists_go_by_whole_numbers_and_stay_in_the_project_unless_told"],
    ),
    kept("lists are sorted by stored fields only, so not by `node_count`", &[ROWS]),
    kept(
        "an unknown reference in a body usually returns 400; an unknown template returns 404 from 1.10",
        &["clusters::versions_decide_what_bays_and_zeroes_mean"],
    ),
    kept(
        "an invalid node group returns 409, an exceeded quota 403, deleting a default group 400, a size out of bounds 400",
        &[ROWS, "nodegroups::a_size_lies_within_the_bounds", "clusters::the_quota_holds"],
    ),
    kept(
        "error bodies have three generations, and another form for token errors",
        &["src/error::one_body_serves_three_generations", "src/error::the_token_check_and_versions_have_their_own_forms"],
    ),
    kept("an error's title ends at its first full stop", &["src/error::one_body_serves_three_generations"]),
    kept("`cilium` is accepted for Kubernetes only", &["src/resource/template/common::what_makes_no_sense_is_named"]),
    kept("the number of masters is odd, and more than one need a load balancer", &["clusters::what_cannot_be_made_is_refused_at_once"]),
    kept("a cluster and its two node groups are one log entry", &["nodegroups::a_cluster_without_an_address_takes_no_groups"]),
    kept(
        "a resize is accepted while another one runs, any other patch is not",
        &["operations::a_second_resize_takes_the_place_of_the_first"],
    ),
    kept("`nodes_to_remove` may hold indices; Magnum ignores unknown entries, here they return 400", &["actions::a_node_group_is_resized"]),
    kept(
        "a CA is valid for five years, and signs the subject that the request names",
        &["certificates::requests_are_signed", "certificates::a_kubeconfig_is_ready_to_use"],
    ),
    kept(
        "an unknown critical extension returns 400; other unknown extensions are dropped",
        &["certificates::what_cannot_be_signed_is_refused", "certificates::requests_are_signed"],
    ),
    kept(
        "requests that replace CAs or credentials have no body, and any content type",
        &["credentials::members_replace_them_and_an_administrator_alone_does_not", "actions::an_authority_is_replaced"],
    ),
    kept(
        "a pod's cluster can be named in three ways",
        &["workloads::each_kind_is_made_shown_changed_and_withdrawn", "workloads::a_name_in_several_bays_needs_the_bay"],
    ),
    kept(
        "containers are created stopped, `start` returns `null`, and `execute` takes its command in the query",
        &["containers::a_container_is_made_stopped_and_acted_on"],
    ),
    kept("a container's image field has two names; memory has a unit", &["containers::a_container_is_made_stopped_and_acted_on"]),
    kept("`services` are Kubernetes services, `mservices` are the conductor's", &[ROWS]),
    kept(
        "pods are in the namespace `default`, here unless their manifest names another; a patch replaces them",
        &["../drivers/manifest/src/read::yaml_and_json_say_the_same", "workloads::each_kind_is_made_shown_changed_and_withdrawn"],
    ),
    not("key pairs showed private keys to every user", "not reproduced: only their owner and administrators see them, `R-X509-04`"),
    kept("at 1.1, bay responses have the whole object, including links", &["clusters::versions_decide_what_bays_and_zeroes_mean"]),
    not("servers of 2015 refused patches to 0, an empty string and false", "not reproduced: no client needs the refusal"),
    kept(
        "an OpenStack test expects exactly one service, with the ID 1",
        &["services::all_members_are_shown_as_one_where_that_is_configured"],
    ),
    not("the autoscaler calls Heat as well as Magnum", "outside this API: the `heat` driver provides the stack"),
    kept("Terraform mixes 1.1 and 1.9, and sends labels as `k=v,k=v`", &["src/rest/patch::dictionaries_travel_in_texts", ROWS]),
    kept(
        "the newest Magnum supports only `kubernetes`; here every COE is supported",
        &[
            "drivers::triplets_and_names_lead_to_a_driver_of_ours",
            "src/resource/cluster/driver::templates_for_magnums_drivers_get_the_default_driver",
        ],
    ),
    kept(
        "links and `next` use the request's host",
        &["http_rules::links_name_the_host_that_was_asked", "templates::pages_are_walked_by_their_links"],
    ),
    kept(
        "timestamps have an offset, and `updated_at` is null at first",
        &["src/rest/time::the_offset_is_always_there", "templates::one_row_in_two_vocabularies"],
    ),
];
