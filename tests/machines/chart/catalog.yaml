# An add-on catalog for tests. Package the chart, serve the directory over HTTP, and put its URL in place of @REPOSITORY@:
#   helm package hello -d DIRECTORY && helm repo index DIRECTORY
# With the labels hello_enabled=true and hello_greeting=hi, http://hello.hello/ responds "hi from <cluster ID>".
addons:
  hello:
    label: hello_enabled
    repository: "@REPOSITORY@"
    chart: hello
    version: 1.0.0
    namespace: hello
    values:
      cluster: ${cluster_id}
    label_values:
      hello_greeting: { greeting: "${value}" }
