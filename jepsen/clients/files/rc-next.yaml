apiVersion: v1
kind: ReplicationController
metadata:
  name: web-rc
  labels:
    name: web
spec:
  replicas: 5
  selector:
    name: web
  template:
    metadata:
      labels:
        name: web
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: web
        image: jeroboam-test:1
        command: ["sleep", "1000"]
