//! What surprises in Magnum's API, one by one, and what holds it here.

/// Something a server would get wrong that was made from documents alone.
#[derive(Debug)]
pub(super) struct Surprise {
    pub(super) what: &'static str,
    /// Tests that hold it; none: `why` says why not.
    pub(super) tests: &'static [&'static str],
    pub(super) why: &'static str,
}

const fn kept(what: &'static str, tests: &'static [&'static str]) -> Surprise {
    Surprise { what, tests, why: "" }
}

const fn not(what: &'static str, why: &'static str) -> Surprise {
    Surprise { what, tests: &[], why }
}

const ROWS: &str = "rows::every_row_is_kept_and_the_page_says_how";

/// All fifty.
pub(super) const SURPRISES: &[Surprise] = &[
    kept("without a version header a request is one of 1.1, not of the newest", &["src/version::the_header_names_one_version"]),
    kept(
        "the version header holds one pair of service and version; three service names are good, one answers",
        &["src/version::the_header_names_one_version", "src/version::everything_else_is_not_acceptable"],
    ),
    kept(
        "`latest` goes with any service name; `/` ignores the header, `/v1` does not",
        &["src/version::the_header_names_one_version", "http_rules::documents_need_no_token"],
    ),
    kept("stats, quotas, new authorities and marks of machines are documented with versions and have none", &[ROWS]),
    kept(
        "what is accepted answers 202 with an id, a node group 202 with all of it, a template 201 with its address, a deletion 204",
        &[ROWS, "nodegroups::a_group_is_made_with_what_its_cluster_has"],
    ),
    kept(
        "a quota is changed by a plain object, all else by a patch of type `application/json`",
        &["quotas::a_quota_from_its_making_to_its_end", "http_rules::paths_verbs_types_and_versions"],
    ),
    kept(
        "values of a patch are strings or integers, dictionaries travel in strings, paths have no dots",
        &["src/patch::dictionaries_travel_in_texts", "src/patch::what_is_wrong_is_refused"],
    ),
    kept(
        "`add` where there is something is wrong; `remove /node_count` means 1",
        &["src/patch::what_is_wrong_is_refused", "clusters::a_cluster_lives_through_its_operations"],
    ),
    kept("of a cluster only its size and its health can be patched", &["clusters::a_cluster_lives_through_its_operations"]),
    kept(
        "a patched size is that of the default workers, a shown one the sum of all; stats count masters, too",
        &["nodegroups::a_size_lies_within_the_bounds", "quotas::stats_count_clusters_and_all_their_machines"],
    ),
    kept(
        "`merge_labels` is always shown as false",
        &["clusters::a_cluster_is_accepted_and_shown_at_once", "nodegroups::a_group_is_made_with_what_its_cluster_has"],
    ),
    kept(
        "labels come back as strings, spelled as Python does",
        &["clusters::a_cluster_is_accepted_and_shown_at_once", "src/decode/scalar::labels_are_printed_as_python_does"],
    ),
    kept(
        "null is not absent: a timeout stays null, a size becomes 1, no labels are the template's",
        &["clusters::a_cluster_is_accepted_and_shown_at_once", "src/decode/fields::null_is_not_absent"],
    ),
    kept(
        "numbers may come as strings, in patches, too",
        &["src/decode/scalar::integers_come_in_many_dresses", "clusters::a_cluster_lives_through_its_operations"],
    ),
    kept("slashes at the end, also before a query, are usual", &[ROWS]),
    kept("unknown parameters and unknown fields are 400", &[ROWS, "src/decode/fields::all_complaints_come_at_once"]),
    kept(
        "names are not unique, an ambiguous one is 409; a UUID is found however it is spelled, which is ours",
        &["templates::the_client_may_choose_the_uuid_and_names_are_not_unique", ROWS],
    ),
    kept(
        "administrators see and change all projects' clusters and templates, and no other things",
        &[ROWS, "tenants::administrators_see_all_clusters_and_templates"],
    ),
    kept(
        "another user of the project may delete a cluster, but not read its authority",
        &["certificates::only_whoever_made_a_cluster_and_administrators_have_its_certificates"],
    ),
    kept(
        "to be an administrator is not enough to replace credentials",
        &["credentials::members_replace_them_and_an_administrator_alone_does_not"],
    ),
    kept(
        "of a template in use one harmless thing may change at a time",
        &["clusters::a_cluster_is_accepted_and_shown_at_once", "tenants::public_templates_are_seen_and_not_changed"],
    ),
    kept(
        "a client may choose a template's id; what it says of a cluster's id and status is passed over",
        &["templates::the_client_may_choose_the_uuid_and_names_are_not_unique"],
    ),
    kept(
        "`next` is there whenever a page is full; it keeps filters here; markers of quotas are integers",
        &["templates::pages_are_walked_by_their_links", "quotas::lists_go_by_whole_numbers_and_stay_in_the_project_unless_told"],
    ),
    kept("lists are sorted by what is stored: not by `node_count`", &[ROWS]),
    kept(
        "what is not found in a body is mostly 400, a template from 1.10 on 404",
        &["clusters::versions_decide_what_bays_and_zeroes_mean"],
    ),
    kept(
        "wrong node groups are 409, too many clusters 403, a default group's deletion 400, a size out of bounds 400",
        &[ROWS, "nodegroups::a_size_lies_within_the_bounds", "clusters::the_quota_holds"],
    ),
    kept(
        "three generations of error bodies, and one more for tokens",
        &["src/error::one_body_serves_three_generations", "src/error::the_token_check_and_versions_have_their_own_forms"],
    ),
    kept("an error's title ends at its first full stop", &["src/error::one_body_serves_three_generations"]),
    kept("`cilium` is known and not allowed", &["src/template/shape::what_makes_no_sense_is_named"]),
    kept("masters are odd in number, and more than one need a load balancer", &["clusters::what_cannot_be_made_is_refused_at_once"]),
    kept("a cluster and its two node groups are one entry of the log", &["nodegroups::a_cluster_without_an_address_takes_no_groups"]),
    kept(
        "a resize is accepted while another one runs, a patch that is none is not",
        &["operations::a_second_resize_takes_the_place_of_the_first"],
    ),
    kept("`nodes_to_remove` may hold indices, and what nobody knows", &["actions::a_node_group_is_resized"]),
    kept(
        "an authority is good for five years, and who it signs for is trusted as asked",
        &["certificates::requests_are_signed", "certificates::a_kubeconfig_is_ready_to_use"],
    ),
    kept(
        "a critical extension that is not known is 400, another one is dropped",
        &["certificates::what_cannot_be_signed_is_refused", "certificates::requests_are_signed"],
    ),
    kept(
        "what replaces authorities and credentials has no body, of whatever type",
        &["credentials::members_replace_them_and_an_administrator_alone_does_not", "actions::an_authority_is_replaced"],
    ),
    kept(
        "three ways to say which cluster a pod is in",
        &["workloads::each_kind_is_made_shown_changed_and_withdrawn", "workloads::a_name_in_several_bays_needs_the_bay"],
    ),
    kept(
        "containers are made stopped, `start` answers `null`, `execute` has its command in the query",
        &["containers::a_container_is_made_stopped_and_acted_on"],
    ),
    kept("a container's image has two names; memory has a unit", &["containers::a_container_is_made_stopped_and_acted_on"]),
    kept("`services` are Kubernetes', `mservices` ours", &[ROWS]),
    kept(
        "pods live in the namespace `default`, here unless their manifest names another; a patch replaces them",
        &["../drivers/manifest/src/read::yaml_and_json_say_the_same", "workloads::each_kind_is_made_shown_changed_and_withdrawn"],
    ),
    not("key pairs showed private keys to everybody", "not kept: they are for who brought them and for administrators, `R-X509-04`"),
    kept("bays answer whole at 1.1, links included", &["clusters::versions_decide_what_bays_and_zeroes_mean"]),
    not("servers of 2015 refused patches to 0, an empty text and false", "not kept: no client needs the refusal"),
    kept(
        "a test of OpenStack wants exactly one service with the id 1",
        &["services::all_members_are_shown_as_one_where_that_is_configured"],
    ),
    not("the autoscaler needs Heat beside Magnum", "no matter of this API: the driver `heat` gives it its stack"),
    kept("Terraform mixes 1.1 and 1.9, and sends labels as `k=v,k=v`", &["src/patch::dictionaries_travel_in_texts", ROWS]),
    kept(
        "the newest Magnum knows `kubernetes` only; here every engine is kept",
        &[
            "drivers::triplets_and_names_lead_to_a_driver_of_ours",
            "src/cluster/driver::templates_for_magnums_drivers_get_the_default_driver",
        ],
    ),
    kept(
        "links and `next` name the host that was asked",
        &["http_rules::links_name_the_host_that_was_asked", "templates::pages_are_walked_by_their_links"],
    ),
    kept(
        "times have an offset, and `updated_at` is null at first",
        &["src/time::the_offset_is_always_there", "templates::one_row_in_two_vocabularies"],
    ),
];
