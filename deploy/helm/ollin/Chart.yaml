apiVersion: v2
name: ollin
description: A cluster of Ollin replicas, as an Aztec sequencer or as the signing log under official Aztec nodes
type: application
version: 0.10.0
# The pods are numbered from 1, which StatefulSets support from this release on.
kubeVersion: ">= 1.31.0-0"
