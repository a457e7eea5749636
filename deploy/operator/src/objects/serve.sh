# Kubernetes can apply fsGroup again to a running Pod. That opens the keys to the group, and a node refuses such keys.
# The init container does not run when only this container restarts.
chmod -R go= /var/lib/quorate/node
exec quorate server --config /var/lib/quorate/node/quorate.toml
