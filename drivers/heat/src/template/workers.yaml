heat_template_version: 2021-04-16

description: >
  A group of Kubernetes workers. The Magnum provider of the cluster autoscaler expects each node group's stack to have a resource group
  named kube_minions.

parameters:
  count:
    type: number
  to_remove:
    type: comma_delimited_list
    default: []
    description: Server IDs or indexes of the nodes to remove
  server_group_policy:
    type: string
    default: ''
  node:
    type: json
    hidden: true
    description: The parameters of node.yaml

conditions:
  has_policy: { not: { equals: [{ get_param: server_group_policy }, ''] } }

resources:
  server_group:
    type: OS::Nova::ServerGroup
    condition: has_policy
    properties:
      policies: [{ get_param: server_group_policy }]

  kube_minions:
    type: OS::Heat::ResourceGroup
    properties:
      count: { get_param: count }
      removal_policies:
        - resource_list: { get_param: to_remove }
      resource_def:
        type: node.yaml
        properties:
          map_merge:
            - { get_param: node }
            - server_group: { if: [has_policy, { get_resource: server_group }, ''] }

outputs:
  stack_id:
    value: { get_param: 'OS::stack_id' }
  ids:
    description: Server IDs by index
    value: { get_attr: [kube_minions, refs_map] }
  addresses:
    description: Addresses by index
    value: { get_attr: [kube_minions, attributes, address] }
