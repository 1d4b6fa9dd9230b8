apiVersion: v2
name: hello
description: A web server that responds with a greeting and the cluster's ID, to test the installation of add-ons.
version: 1.0.0
