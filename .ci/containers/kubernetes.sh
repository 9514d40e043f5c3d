# Starts a Kubernetes whose only node is the guest. The control plane runs on the host, and ends with the calling script.

cert=root/try/cert.pem
token=$(openssl rand -hex 16)
echo "$token,admin,1,system:masters" >tokens
cat >kubeconfig <<END
apiVersion: v1
kind: Config
clusters: [{name: try, cluster: {server: "https://$host_ip:6443", certificate-authority-data: $(base64 -w0 $cert)}}]
users: [{name: try, user: {token: "$token"}}]
contexts: [{name: try, context: {cluster: try, user: try, namespace: grapevine}}]
current-context: try
END
cat >Corefile <<END
. {
	bind $host_ip
	kubernetes cluster.local {
		kubeconfig $KUBECONFIG try
		ttl 30
	}
	cache 30
}
END
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
clusterDNS: [$host_ip]
clusterDomain: cluster.local
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
END

daemon() { "$@" >"$1.log" 2>&1 & }

daemon etcd --data-dir etcd --unsafe-no-fsync
# Both features need a newer etcd.
daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address $host_ip --advertise-address $host_ip --feature-gates WatchList=false,SizeBasedListCostEstimate=false \
	--tls-cert-file $cert --tls-private-key-file key.pem --authorization-mode RBAC --token-auth-file tokens \
	--service-account-key-file $cert --service-account-signing-key-file key.pem --service-account-issuer "https://$host_ip:6443" \
	--service-cluster-ip-range 10.96.0.0/24 --kubelet-preferred-address-types InternalIP
exits 0 in_guest 'docker save grapevine:latest nginx:alpine busybox:try | ctr -n k8s.io images import -
	ctr -n k8s.io images tag docker.io/library/grapevine:{latest,first,second}'
eventually kubectl get --raw /readyz
daemon kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --root-ca-file $cert --node-monitor-grace-period 1h \
	--flex-volume-plugin-dir "$work/plugins"
daemon kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
daemon coredns -conf Corefile

in_guest "
	cd /try
	echo '$(cat kubeconfig)' >kubeconfig
	echo '$(cat kubelet.yaml)' >kubelet.yaml
	mkdir -p /volumes/{0,1,2}
	kubelet --kubeconfig kubeconfig --config kubelet.yaml --node-ip $guest_ip >/var/log/kubelet.log 2>&1 &
	kube-proxy --kubeconfig kubeconfig --conntrack-max-per-core 0 >/var/log/kube-proxy.log 2>&1 &"
ip route replace 10.244.0.0/24 via $guest_ip

for i in 0 1 2; do
	exits 0 kubectl apply -f - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-$i}
spec:
  capacity: {storage: 4Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /volumes/$i}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
END
done
exits 0 kubectl wait node/guest --for create --timeout ${patience}s
exits 0 kubectl wait node/guest --for condition=Ready --timeout ${patience}s
kubectl get node/guest -o jsonpath='Kubernetes {..kubeletVersion}, {..containerRuntimeVersion}{"\n"}'
