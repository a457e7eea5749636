apiVersion: v2
name: quorate
description: A replicated ledger whose every answer carries a proof, with its operator or as a StatefulSet
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.31.0-0"
