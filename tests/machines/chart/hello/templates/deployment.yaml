apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      app: {{ .Release.Name }}
  template:
    metadata:
      labels:
        app: {{ .Release.Name }}
    spec:
      # As process 1, httpd ignores SIGTERM.
      terminationGracePeriodSeconds: 1
      containers:
        - name: httpd
          image: {{ .Values.image | quote }}
          command: [sh, -c, 'echo "$RESPONSE" >/www/index.html && exec busybox httpd -f -p 8080 -h /www']
          env:
            - name: RESPONSE
              value: {{ printf "%s from %s" .Values.greeting .Values.cluster | quote }}
          readinessProbe:
            httpGet: { path: /, port: 8080 }
            periodSeconds: 2
          volumeMounts:
            - { name: www, mountPath: /www }
      volumes:
        - { name: www, emptyDir: {} }
