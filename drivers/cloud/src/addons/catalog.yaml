# The built-in add-on catalog. docs/guide/add-ons.md describes the keys; the setting addon_catalog overrides them.
# version and values suit Kubernetes 1.34; versions and version_values have what other minor versions need.
# The mirrors of magnum-cluster-api lack some images, which then come from their makers.

# For images without helm. The checksums are those of Helm's release notes.
helm:
  x86_64:
    url: https://get.helm.sh/helm-v3.19.0-linux-amd64.tar.gz
    sha256: a7f81ce08007091b86d8bd696eb4d86b8d0f2e1b9f6c714be62f82f96a594496
  aarch64:
    url: https://get.helm.sh/helm-v3.19.0-linux-arm64.tar.gz
    sha256: 440cf7add0aee27ebc93fada965523c1dc2e0ab340d4348da2215737fc0d76ad

addons:
  flannel:
    network_driver: flannel
    label: flannel_chart_enabled
    repository: https://flannel-io.github.io/flannel
    chart: flannel
    version: v0.28.9
    version_label: flannel_tag
    namespace: kube-flannel
    values:
      podCidr: ${pod_cidr}
      flannel: { backend: vxlan }
    dual_stack_values:
      podCidrv6: ${value}
      # Takes the source address of the default route, and sends nothing. Otherwise flannel needs such a route for IPv6, and prefers a virtual IP.
      flannel: &by_route { args: [--ip-masq, --kube-subnet-mgr, --iface-can-reach=192.0.2.1] }
    keepalived_values: { flannel: *by_route }
    label_values:
      container_infra_prefix:
        flannel:
          image: { repository: "${value}/flannel" }
          flannel_cni: { image: { repository: "${value}/flannel-cni-plugin" } }
      magnum_cluster_api_prefix:
        flannel:
          image: { repository: ghcr.io/flannel-io/flannel }
          flannel_cni: { image: { repository: ghcr.io/flannel-io/flannel-cni-plugin } }

  calico:
    network_driver: calico
    repository: https://docs.tigera.io/calico/charts
    chart: tigera-operator
    version: v3.31.7
    versions: {v1.35: v3.32.1}
    crd_chart: { chart: crd.projectcalico.org.v1, from_version: v3.32 }
    version_label: calico_tag
    namespace: tigera-operator
    workload_namespace: calico-system
    values:
      installation:
        # Only Calico's policies for Istio need this driver, which writes below /usr.
        flexVolumePath: None
        calicoNetwork:
          # Neutron's port security drops unencapsulated pod traffic, and IP-in-IP would need BGP and a rule for its protocol.
          bgp: Disabled
          nodeAddressAutodetectionV4: { kubernetes: NodeInternalIP }
          ipPools:
            - { cidr: "${pod_cidr}", encapsulation: VXLAN, natOutgoing: Enabled }
      goldmane: { enabled: false }
      whisker: { enabled: false }
    dual_stack_values:
      installation:
        calicoNetwork:
          nodeAddressAutodetectionV6: { kubernetes: NodeInternalIP }
          ipPools:
            - { cidr: "${pod_cidr}", encapsulation: VXLAN, natOutgoing: Enabled }
            - { cidr: "${value}", encapsulation: VXLAN, natOutgoing: Enabled }
    label_values:
      container_infra_prefix:
        tigeraOperator: { registry: "${value}" }
        installation: { registry: "${value}/" }
      magnum_cluster_api_prefix:
        tigeraOperator: { registry: quay.io }
        installation: { registry: "${value}/" }

  cilium:
    network_driver: cilium
    repository: https://helm.cilium.io
    chart: cilium
    version: 1.19.3
    version_label: cilium_tag
    namespace: kube-system
    values:
      # Each node uses the pod range that the controller manager gave it.
      ipam: { mode: kubernetes }
      routingMode: tunnel
      tunnelProtocol: vxlan
      # Beside kube-proxy, Cilium leaves hostPort to this plugin.
      cni: { chainingMode: portmap }
      # Two replicas need two nodes.
      operator: { replicas: 1 }
      hubble: { enabled: false }
    dual_stack_values: { ipv6: { enabled: true } }
    label_values:
      container_infra_prefix:
        # Copying an image to a mirror often changes its digest.
        image: { repository: "${value}/cilium", useDigest: false }
        envoy: { image: { repository: "${value}/cilium-envoy", useDigest: false } }
        operator: { image: { repository: "${value}/cilium-operator", useDigest: false } }
      magnum_cluster_api_prefix:
        image: { repository: "${value}/cilium-cilium", useDigest: false }
        envoy: { image: { repository: "${value}/cilium-cilium-envoy", useDigest: false } }
        operator: { image: { repository: "${value}/cilium-operator", useDigest: false } }

  cloud-controller:
    label: cloud_provider_enabled
    cloud_config: true
    repository: https://kubernetes.github.io/cloud-provider-openstack
    chart: openstack-cloud-controller-manager
    version: 2.34.2
    versions: {v1.31: 2.31.x, v1.32: 2.32.x, v1.33: 2.33.x, v1.35: 2.35.x, v1.36: 2.36.x}
    namespace: kube-system
    values:
      # The name ends the description of each load balancer, by which a deletion of the cluster finds it.
      cluster: { name: "${cluster_id}" }
      secret: { enabled: true, create: false, name: cloud-controller-cloud-config }
      enabledControllers: [cloud-node, cloud-node-lifecycle, service]
      nodeSelector: { node-role.kubernetes.io/control-plane: "" }
      # It must run on nodes that are not ready: a pod network may wait for the addresses that it sets.
      tolerations: [{ operator: Exists }]
      priorityClassName: system-node-critical
      # The chart would mount the masters' private keys.
      extraVolumes: []
      extraVolumeMounts: []
    label_values:
      cloud_provider_tag: { image: { tag: "${value}" } }
      container_infra_prefix: &controller_image { image: { repository: "${value}/openstack-cloud-controller-manager" } }
      magnum_cluster_api_prefix: *controller_image

  cinder-csi:
    label: cinder_csi_enabled
    cloud_config: true
    repository: https://kubernetes.github.io/cloud-provider-openstack
    chart: openstack-cinder-csi
    version: 2.34.3
    versions: {v1.31: 2.31.x, v1.32: 2.32.x, v1.33: 2.33.x, v1.35: 2.35.x, v1.36: 2.36.x}
    namespace: kube-system
    values:
      clusterID: ${cluster_id}
      secret: { enabled: true, hostMount: false, create: false, name: cinder-csi-cloud-config }
      # The chart's own classes create a volume before its pod has a node, and so possibly in another zone.
      storageClass:
        enabled: false
        custom: |-
          ---
          apiVersion: storage.k8s.io/v1
          kind: StorageClass
          metadata: { name: csi-cinder-sc-delete, annotations: { storageclass.kubernetes.io/is-default-class: "true" } }
          provisioner: cinder.csi.openstack.org
          reclaimPolicy: Delete
          allowVolumeExpansion: true
          volumeBindingMode: WaitForFirstConsumer
          parameters: { availability: "${volume_zone}" }
          ---
          apiVersion: storage.k8s.io/v1
          kind: StorageClass
          metadata: { name: csi-cinder-sc-retain }
          provisioner: cinder.csi.openstack.org
          reclaimPolicy: Retain
          allowVolumeExpansion: true
          volumeBindingMode: WaitForFirstConsumer
          parameters: { availability: "${volume_zone}" }
      csi:
        plugin:
          volumes: []
          volumeMounts: [{ name: cloud-config, mountPath: /etc/config, readOnly: true }]
          controllerPlugin:
            nodeSelector: &masters { node-role.kubernetes.io/control-plane: "" }
            tolerations: &master_taint [{ key: node-role.kubernetes.io/control-plane, effect: NoSchedule }]
    label_values:
      cinder_csi_plugin_tag: { csi: { plugin: { image: { tag: "${value}" } } } }
      csi_attacher_tag: { csi: { attacher: { image: { tag: "${value}" } } } }
      csi_liveness_probe_tag: { csi: { livenessprobe: { image: { tag: "${value}" } } } }
      csi_node_driver_registrar_tag: { csi: { nodeDriverRegistrar: { image: { tag: "${value}" } } } }
      csi_provisioner_tag: { csi: { provisioner: { image: { tag: "${value}" } } } }
      csi_resizer_tag: { csi: { resizer: { image: { tag: "${value}" } } } }
      csi_snapshotter_tag: { csi: { snapshotter: { image: { tag: "${value}" } } } }
      container_infra_prefix:
        csi:
          plugin: { image: { repository: "${value}/cinder-csi-plugin" } }
          attacher: { image: { repository: "${value}/csi-attacher" } }
          livenessprobe: { image: { repository: "${value}/livenessprobe" } }
          nodeDriverRegistrar: { image: { repository: "${value}/csi-node-driver-registrar" } }
          provisioner: { image: { repository: "${value}/csi-provisioner" } }
          resizer: { image: { repository: "${value}/csi-resizer" } }
          snapshotter: { image: { repository: "${value}/csi-snapshotter" } }
      magnum_cluster_api_prefix:
        csi:
          plugin: { image: { repository: "${value}/cinder-csi-plugin" } }
          attacher: { image: { repository: "${value}/csi-attacher" } }
          livenessprobe: { image: { repository: "${value}/csi-livenessprobe" } }
          nodeDriverRegistrar: { image: { repository: "${value}/csi-node-driver-registrar" } }
          provisioner: { image: { repository: "${value}/csi-provisioner" } }
          resizer: { image: { repository: "${value}/csi-resizer" } }
          snapshotter: { image: { repository: "${value}/csi-snapshotter" } }

  metrics-server:
    label: metrics_server_enabled
    repository: https://kubernetes-sigs.github.io/metrics-server
    chart: metrics-server
    version: 3.13.0
    version_label: metrics_server_chart_tag
    namespace: kube-system
    values:
      # The kubelets of Heat's clusters, and of older ones, have self-signed certificates.
      args: [--kubelet-insecure-tls]
      tolerations: *master_taint
    label_values:
      container_infra_prefix: { image: { repository: "${value}/metrics-server" } }
      magnum_cluster_api_prefix: { image: { repository: registry.k8s.io/metrics-server/metrics-server } }

  # cloud-provider-openstack publishes no chart for its webhook.
  keystone-auth:
    label: keystone_auth_enabled
    repository: https://catalyst-cloud.github.io/capi-plugin-helm-charts
    chart: k8s-keystone-auth
    version: 1.5.1
    namespace: kube-system
    values:
      openstackAuthUrl: ${auth_url}
      projectId: ${project_id}
      keystoneAuthListenAddress: 127.0.0.1:8443
      # The pod mounts all of this directory, and reads apiserver.crt and apiserver.key in it.
      certDirectory: ${webhook_cert_directory}
      image: { tag: v1.34.1 }
    version_values:
      v1.35: { image: { tag: v1.35.0 } }
      v1.36: { image: { tag: v1.36.0 } }
    label_values:
      k8s_keystone_auth_tag: { image: { tag: "${value}" } }
      container_infra_prefix: &webhook_image { image: { repository: "${value}/k8s-keystone-auth" } }
      magnum_cluster_api_prefix: *webhook_image

  autoscaler:
    label: auto_scaling_enabled
    cloud_config: true
    repository: https://kubernetes.github.io/autoscaler
    chart: cluster-autoscaler
    # The first chart whose role covers resource.k8s.io, without which an autoscaler from 1.35 on never starts scaling.
    version: 9.54.0
    namespace: kube-system
    values:
      image: { tag: v1.34.5 }
      # The driver openstack replaces this with externalgrpc, and puts that provider's configuration into the Secret.
      cloudProvider: magnum
      # It scales each group that has this role and a max_node_count.
      autoDiscovery: { clusterName: "${cluster_id}", roles: [worker] }
      # The chart always mounts this file from the host. The later flag selects the Secret's, which has the region.
      cloudConfigPath: /etc/openstack/cloud.conf
      extraArgs: { cloud-config: /etc/config/cloud.conf }
      extraVolumeSecrets: { cloud-config: { name: autoscaler-cloud-config, mountPath: /etc/config } }
      magnumCABundlePath: ""
      nodeSelector: *masters
      tolerations: *master_taint
    version_values:
      v1.35: { image: { tag: v1.35.2 } }
      v1.36: { image: { tag: v1.36.1 } }
    label_values:
      autoscaler_tag: { image: { tag: "${value}" } }
      container_infra_prefix: &autoscaler_image { image: { repository: "${value}/cluster-autoscaler" } }
      magnum_cluster_api_prefix: *autoscaler_image
