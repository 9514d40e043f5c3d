apiVersion: v2
name: grapevine
description: An API gateway whose nodes gossip. Installs three voters and optional edges, once per namespace.
version: 0.1.0
