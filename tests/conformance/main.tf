# Credentials come from OS_* variables.
terraform {
  required_providers {
    # The address under which conda-forge installs the provider.
    openstack = { source = "registry.terraform.io/hashicorp/openstack" }
  }
}

variable "node_group_command" { type = string }
variable "node_count" { type = number }
variable "group_node_count" { type = number }
variable "group_max_node_count" { type = number }

resource "openstack_containerinfra_clustertemplate_v1" "template" {
  name                  = "from-opentofu"
  coe                   = "kubernetes"
  image                 = "atomic"
  flavor                = "m1.small"
  master_flavor         = "m1.small"
  external_network_id   = "public"
  dns_nameserver        = "192.0.2.53"
  docker_storage_driver = "overlay2"
  docker_volume_size    = 5
  network_driver        = "flannel"
  server_type           = "vm"
  floating_ip_enabled   = true
  labels                = { team = "a" }
}

resource "openstack_containerinfra_cluster_v1" "cluster" {
  name                = "from-opentofu"
  cluster_template_id = openstack_containerinfra_clustertemplate_v1.template.id
  keypair             = "testkey"
  master_count        = 1
  node_count          = var.node_count

  timeouts {
    create = "3m"
    update = "3m"
    delete = "3m"
  }
}

# As in Magnum, a cluster's node_count is the sum over its worker groups, which this provider would take for drift.
# So the node group belongs to a cluster that does not set node_count.
resource "openstack_containerinfra_cluster_v1" "with_group" {
  name                = "with-group"
  cluster_template_id = openstack_containerinfra_clustertemplate_v1.template.id
  keypair             = "testkey"

  timeouts {
    create = "3m"
    delete = "3m"
  }
}

# These two stand for one openstack_containerinfra_nodegroup_v1; see node_group.py.
resource "terraform_data" "group" {
  input = { command = var.node_group_command, cluster = openstack_containerinfra_cluster_v1.with_group.id }

  provisioner "local-exec" {
    when    = destroy
    command = "${self.input.command} destroy ${self.input.cluster}"
  }
}

resource "terraform_data" "group_size" {
  triggers_replace = [var.group_node_count, var.group_max_node_count]

  provisioner "local-exec" {
    command = "${var.node_group_command} apply ${terraform_data.group.input.cluster} ${var.group_node_count} ${var.group_max_node_count}"
  }
}
