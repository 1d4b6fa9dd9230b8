terraform {
  required_providers {
    # The address under which conda-forge installs the provider.
    openstack = { source = "registry.terraform.io/hashicorp/openstack" }
  }
}

resource "openstack_containerinfra_clustertemplate_v1" "managed" {
  name           = "managed"
  coe            = "kubernetes"
  image          = "atomic"
  dns_nameserver = "192.0.2.1"
  labels = {
    kube_tag = "v1.28.9"
  }
}
