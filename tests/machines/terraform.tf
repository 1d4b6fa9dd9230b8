# The clusters of terraform.py.
terraform {
  required_providers {
    openstack = { source = "terraform-provider-openstack/openstack" }
  }
}

provider "openstack" { cloud = "demo" }

variable "template" { type = string }
variable "workers" { type = number }
variable "registry" { type = string }

locals {
  templates = {
    old = { image = "kubernetes", labels = { kube_tag = "v1.34.0", auto_healing_after = "45", node_drain_timeout = "100" } }
    new = { image = "kubernetes-next", labels = { kube_tag = "v1.34.3", auto_healing_after = "60", node_ready_timeout = "500" } }
  }
}

resource "openstack_containerinfra_clustertemplate_v1" "all" {
  for_each            = local.templates
  name                = "terraform-${each.key}"
  coe                 = "kubernetes"
  image               = each.value.image
  flavor              = "node"
  master_flavor       = "node"
  external_network_id = "public"
  floating_ip_enabled = true
  insecure_registry   = var.registry
  labels              = each.value.labels
}

# Its labels replace the template's.
resource "openstack_containerinfra_cluster_v1" "own" {
  name                = "own"
  cluster_template_id = openstack_containerinfra_clustertemplate_v1.all[var.template].id
  node_count          = var.workers
  labels = {
    etcd_volume_size     = "1"
    auto_healing_enabled = "true"
    auto_healing_after   = "45"
    auto_scaling_enabled = "true"
    kube_tag             = "v1.34.0"
  }
}

resource "openstack_containerinfra_cluster_v1" "merged" {
  name                = "merged"
  cluster_template_id = openstack_containerinfra_clustertemplate_v1.all[var.template].id
  node_count          = 0
  merge_labels        = true
  labels              = { etcd_volume_size = "1", auto_healing_after = "45" }
}

resource "openstack_containerinfra_nodegroup_v1" "scaled" {
  name           = "scaled"
  cluster_id     = openstack_containerinfra_cluster_v1.own.id
  node_count     = 0
  min_node_count = 0
  max_node_count = 2
  labels         = { boot_volume_size = "0" }

  # The size belongs to the autoscaler.
  lifecycle { ignore_changes = [node_count] }
}

resource "openstack_containerinfra_nodegroup_v1" "merged" {
  name         = "merged"
  cluster_id   = openstack_containerinfra_cluster_v1.merged.id
  node_count   = var.workers - 1
  merge_labels = true
  labels       = { boot_volume_size = "0" }
}
