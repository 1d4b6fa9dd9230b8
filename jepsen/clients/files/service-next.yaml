apiVersion: v1
kind: Service
metadata:
  name: web-service
  labels:
    name: web
spec:
  selector:
    name: web
  ports:
  - port: 81
    targetPort: 8080
    protocol: TCP
