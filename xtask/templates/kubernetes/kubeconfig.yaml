apiVersion: v1
kind: Config
current-context: here
clusters:
- {name: here, cluster: {server: "https://127.0.0.1:${port}", certificate-authority-data: ${ca}}}
contexts:
- {name: here, context: {cluster: here, user: me}}
users:
- {name: me, user: {client-certificate-data: ${certificate}, client-key-data: ${key}}}
