##@ Packages and releases

PREFIX  ?= /usr/local
DOCKER  ?= docker
ARCH    ?= $(shell $(GO) env GOARCH)
ARCHS   ?= amd64 arm64
SYSTEMS ?= linux darwin
IMAGE   ?= $(if $(REGISTRY),$(REGISTRY)/)grapevine:$(VERSION)
# The commit's time makes builds reproducible.
ifndef SOURCE_DATE_EPOCH
export SOURCE_DATE_EPOCH := $(shell git log -1 --format=%ct 2>/dev/null || echo 0)
endif

# Helm rejects Debian's "~".
SEMVER = $(subst ~,-,$(PACKAGE_VERSION))
DEB    = bin/grapevine_$(SEMVER)_$(ARCH).deb
ARTEFACTS = bin/dist/*.tar.gz bin/dist/*.deb bin/dist/*.tgz
# Without a key, cosign signs as the workflow, in Sigstore's public log.
COSIGN_FLAGS = --yes $(if $(COSIGN_KEY),--key '$(COSIGN_KEY)' --use-signing-config=false --tlog-upload=false)
PUSHED = bin/pushed

SHARE = bin/share
NFPM  = ARCH=$(ARCH) $(TOOL) nfpm package --packager deb --config packaging/nfpm.yaml
LAST_RELEASE = 83047600

share: build notices ## build what make install copies
	@rm -rf $(SHARE) && mkdir -p $(SHARE)/man/man1 $(SHARE)/bash-completion/completions $(SHARE)/zsh/site-functions $(SHARE)/fish/vendor_completions.d
	bin/agent __man >$(SHARE)/man/man1/grapevine.1
	bin/agent completion bash >$(SHARE)/bash-completion/completions/grapevine
	bin/agent completion zsh >$(SHARE)/zsh/site-functions/_grapevine
	bin/agent completion fish >$(SHARE)/fish/vendor_completions.d/grapevine.fish
	mkdir -p $(SHARE)/doc && cp -R bin/notices $(SHARE)/doc/grapevine

notices: ## collect and check the licences in bin/notices
	@rm -rf bin/notices && mkdir -p bin/notices
	$(GO) -C tools run ./notices ../cli/agent $(sort linux/$(ARCH) $(foreach system,$(SYSTEMS),$(ARCHS:%=$(system)/%))) >bin/notices/THIRD-PARTY-NOTICES
	$(if $(wildcard LICENSE),cp LICENSE bin/notices/)

# tree installs into $(1), with the program $(2), for the prefix $(3).
define tree
	install -d $(1)/bin $(1)/lib/systemd/system $(1)/share/grapevine/monitoring
	install -m 755 $(2) $(1)/bin/grapevine
	install -m 755 packaging/grapevine-check $(1)/bin/
	ln -sf grapevine $(1)/bin/agent
	cd $(SHARE) && for file in $$(find . -type f); do \
		install -d "$(abspath $(1))/share/$${file%/*}" && install -m 644 $$file "$(abspath $(1))/share/$$file" || exit; done
	ln -sf grapevine.1 $(1)/share/man/man1/agent.1
	ln -sf grapevine $(1)/share/bash-completion/completions/agent
	ln -sf grapevine.fish $(1)/share/fish/vendor_completions.d/agent.fish
	install -m 644 packaging/gateway.yaml packaging/environment packaging/needrestart.conf $(1)/share/grapevine/
	install -m 644 packaging/monitoring/alerts.yaml packaging/monitoring/dashboard.json $(1)/share/grapevine/monitoring/
	sed 's|/usr/bin/|$(3)/bin/|' packaging/grapevine.service >$(1)/lib/systemd/system/grapevine.service
	chmod 644 $(1)/lib/systemd/system/grapevine.service
endef

# A build under sudo would leave root's files in bin.
built:
	@bin/agent version 2>/dev/null | grep -qF 'agent $(VERSION) (' && test -d $(SHARE) || \
		{ echo 'bin has no build of version $(VERSION): first run "make share" without sudo' >&2; exit 1; }

install: $(if $(SUDO_UID),built,share) ## install; PREFIX=/usr/local DESTDIR=
	$(call tree,$(DESTDIR)$(PREFIX),bin/agent,$(PREFIX))

uninstall: ## undo make install
	cd $(DESTDIR)$(PREFIX) && rm -rf bin/grapevine bin/grapevine-check bin/agent lib/systemd/system/grapevine.service share/grapevine share/doc/grapevine \
		share/man/man1/grapevine.1 share/man/man1/agent.1 share/bash-completion/completions/grapevine share/bash-completion/completions/agent \
		share/zsh/site-functions/_grapevine share/fish/vendor_completions.d/grapevine.fish share/fish/vendor_completions.d/agent.fish

deb: share ## build the Debian package in bin; ARCH=
	@rm -rf bin/deb bin/grapevine_*.deb && mkdir -p bin/deb
	GOARCH=$(ARCH) $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o bin/deb/grapevine ./cli/agent
	gzip -9nc $(SHARE)/man/man1/grapevine.1 >bin/deb/grapevine.1.gz
	VERSION=$(PACKAGE_VERSION) $(NFPM) --target $(DEB)

try-packages: deb ## test the package in a fresh Debian; needs root and debootstrap
	cp $(DEB) bin/deb/grapevine.deb
	VERSION=0.0.0~earlier $(NFPM) --target bin/deb/earlier.deb
	GRAPEVINE_RELEASES=1 GRAPEVINE_PACKAGES=$(CURDIR)/bin/deb $(UNCACHED) -timeout 30m -v ./packaging

try-systemd: deb .tools/grapevine-$(LAST_RELEASE).deb ## test it with systemd; needs root, amd64, mmdebstrap and qemu
	.ci/guest/build .tools/guest systemd-sysv dbus curl passwd procps mount openssl python3-minimal libpython3-stdlib needrestart
	.ci/systemd/boot .tools/guest .tools/grapevine-$(LAST_RELEASE).deb $(DEB)

try-containers: build notices servers ## test Compose and the chart; PARTS='compose chart'; needs the same
	.ci/guest/build .tools/guest-containers docker.io containerd containernetworking-plugins iptables conntrack iproute2 mount socat tini \
		busybox-static ca-certificates docker-cli docker-buildx docker-compose
	.ci/containers/boot .tools/guest-containers $(or $(PARTS),compose chart)

# The low version lets apt upgrade the package.
.tools/grapevine-%.deb:
	rm -rf $@.source
	git archive --prefix=$@.source/ $* | tar -x
	$(MAKE) -C $@.source deb VERSION=$* PACKAGE_VERSION=0~$*
	mv $@.source/bin/grapevine_*.deb $@
	rm -rf $@.source

dist: share ## build archives in bin/dist; SYSTEMS= ARCHS=
	@rm -rf bin/dist $(PUSHED) && mkdir -p bin/dist
	$(foreach system,$(SYSTEMS),$(foreach arch,$(ARCHS),$(call archive,$(arch),grapevine-$(VERSION)-$(system)-$(arch),$(system))))
	cd bin/dist && sha256sum *.tar.gz >SHA256SUMS

image: ## build the container image; DOCKER=
	$(DOCKER) build --build-arg VERSION=$(VERSION) --tag grapevine:$(VERSION) .

chart: ## build the Helm chart in bin; IMAGE=; needs helm
	@rm -rf bin/chart bin/grapevine-*.tgz && mkdir -p bin && cp -R packaging/helm bin/chart
	sed 's|^image: .*|image: $(IMAGE)|' packaging/helm/values.yaml >bin/chart/values.yaml
	helm package bin/chart --version '$(SEMVER)' --app-version '$(VERSION)' --destination bin

registry:
	@test -n '$(REGISTRY)' || { echo 'set REGISTRY, as for make release' >&2; exit 2; }

current-go:
	@GO='$(GO)' packaging/check-go

release: current-go dist chart ## build all files of a release in bin/dist; needs syft
	for arch in $(ARCHS); do $(MAKE) deb ARCH=$$arch && mv bin/grapevine_*.deb bin/dist/ || exit; done
	mv bin/grapevine-*.tgz bin/dist/
	GO='$(GO)' packaging/sbom '$(VERSION)' $(ARTEFACTS)
	cd bin/dist && sha256sum grapevine* >SHA256SUMS

sign: ## sign those files; COSIGN_KEY=; needs cosign 3
	for file in $(ARTEFACTS) bin/dist/SHA256SUMS; do cosign sign-blob $(COSIGN_FLAGS) --bundle $$file.sigstore.json $$file || exit; done

# Signatures name a digest, because tags can move.
# $(PUSHED)/chart appears last, because publish takes it for success.
push: registry current-go ## push and sign the image and the chart; REGISTRY=; needs docker
	@rm -rf $(PUSHED) && mkdir -p $(PUSHED)
	$(DOCKER) buildx build $(ARCHS:%=--platform linux/%) --pull --sbom=true --provenance=mode=max --metadata-file $(PUSHED)/image.json \
		--build-arg VERSION=$(VERSION) --build-arg GO_VERSION=$(patsubst go%,%,$(shell $(GO) env GOVERSION)) --tag $(IMAGE) --push .
	grep '"containerimage.digest"' $(PUSHED)/image.json | grep -oE 'sha256:[0-9a-f]{64}' >$(PUSHED)/image
	cosign sign $(COSIGN_FLAGS) $(IMAGE)@$$(cat $(PUSHED)/image)
	helm push bin/dist/grapevine-$(SEMVER).tgz oci://$(REGISTRY)/charts >$(PUSHED)/chart.log 2>&1 || { cat $(PUSHED)/chart.log >&2; exit 1; }
	grep '^Digest:' $(PUSHED)/chart.log | grep -oE 'sha256:[0-9a-f]{64}' >$(PUSHED)/unsigned-chart
	cosign sign $(COSIGN_FLAGS) $(REGISTRY)/charts/grapevine@$$(cat $(PUSHED)/unsigned-chart)
	mv $(PUSHED)/unsigned-chart $(PUSHED)/chart

publish: registry ## sign, push and create the release; needs gh
	test -s bin/dist/SHA256SUMS.sigstore.json || $(MAKE) sign
	test -s $(PUSHED)/chart || $(MAKE) push
	gh release create $(VERSION) --verify-tag --generate-notes $(if $(findstring ~,$(PACKAGE_VERSION)),--prerelease) bin/dist/*

# With directories in the archive, tar would change the owner of /usr/local/bin.
define archive
	GOOS=$(3) GOARCH=$(1) $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o bin/dist/program ./cli/agent
	$(call tree,bin/dist/$(2),bin/dist/program,/usr/local)
	$(if $(filter darwin,$(3)),rm -r bin/dist/$(2)/bin/grapevine-check bin/dist/$(2)/lib bin/dist/$(2)/share/grapevine/environment bin/dist/$(2)/share/grapevine/needrestart.conf)
	cd bin/dist && find $(2) ! -type d | LC_ALL=C sort | tar --owner=0 --group=0 --numeric-owner --mtime=@$(SOURCE_DATE_EPOCH) -T - -cf - | gzip -9n >$(2).tar.gz
	rm -rf bin/dist/$(2) bin/dist/program

endef
