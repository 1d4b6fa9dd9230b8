heat_template_version: 2018-08-31

description: A master's port, which outlives its server.

parameters:
  network:
    type: string
  subnet:
    type: string
  server_type:
    type: string
  security_groups:
    type: comma_delimited_list

conditions:
  has_subnet: { not: { equals: [{ get_param: subnet }, ''] } }
  virtual: { equals: [{ get_param: server_type }, vm] }

resources:
  port:
    type: OS::Neutron::Port
    properties:
      network: { get_param: network }
      fixed_ips: { if: [has_subnet, [{ subnet: { get_param: subnet } }], []] }
      security_groups: { get_param: security_groups }
      binding:vnic_type: { if: [virtual, normal, baremetal] }

outputs:
  OS::stack_id:
    value: { get_resource: port }
  address:
    value: { get_attr: [port, fixed_ips, 0, ip_address] }
  cidr:
    value: { get_attr: [port, subnets, 0, cidr] }
