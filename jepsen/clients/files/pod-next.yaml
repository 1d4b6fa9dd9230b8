apiVersion: v1
kind: Pod
metadata:
  name: web-pod
  labels:
    name: web
    tier: front
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: web
    image: jeroboam-test:1
    command: ["sleep", "1000"]
