apiVersion: v2
name: jeroboam
description: Replicated container infrastructure service, compatible with the OpenStack Magnum API
type: application
version: 0.4.0
appVersion: "0.4.0"
# From 1.27, a StatefulSet recreates the deleted volume claim of a pending pod.
kubeVersion: ">=1.27.0-0"
keywords: [openstack, magnum, raft]
