image: registry.k8s.io/busybox:1
replicas: 1
# The response is "<greeting> from <cluster>".
greeting: hello
cluster: unknown
