# These targets install the program and build packages. The Makefile includes this file.

PREFIX  ?= /usr/local
INSTALL ?= install
# ARCH is the architecture of the package. Archives are built for each of SYSTEMS and ARCHS. All use Go's names.
ARCH    ?= $(shell $(GO) env GOARCH)
ARCHS   ?= amd64 arm64
SYSTEMS ?= linux darwin
# IMAGE is the container image that the chart uses, and that make publish pushes.
IMAGE   ?= $(if $(REGISTRY),$(REGISTRY)/)grapevine:$(VERSION)
# All files in packages have the time of the commit. So builds of the same commit with the same version of Go are identical.
ifndef SOURCE_DATE_EPOCH
export SOURCE_DATE_EPOCH := $(shell git log -1 --format=%ct 2>/dev/null || echo 0)
endif

# The version in the chart and in names of files. Helm rejects Debian's "~", and GitHub would rename the file.
SEMVER = $(subst ~,-,$(PACKAGE_VERSION))
DEB    = bin/grapevine_$(SEMVER)_$(ARCH).deb
# The files that make release builds, each of which gets a bill of materials and a signature.
ARTEFACTS = bin/dist/*.tar.gz bin/dist/*.deb bin/dist/*.tgz
# Without COSIGN_KEY, cosign signs as the workflow, in Sigstore's public log. With a key, it contacts no service of Sigstore.
COSIGN_FLAGS = --yes $(if $(COSIGN_KEY),--key '$(COSIGN_KEY)' --use-signing-config=false --tlog-upload=false)
# The digests of what make push has pushed. The release workflow attests them.
PUSHED = bin/pushed

SHARE = bin/share
NFPM  = $(TOOL) nfpm

.PHONY: share notices built install uninstall deb dist image chart current-go release sign push publish try-packages try-systemd try-containers

# The program prints its own manual and completions, so they are always up to date.
share: build notices ## build what make install copies
	@rm -rf $(SHARE) && mkdir -p $(SHARE)/man/man1 $(SHARE)/bash-completion/completions $(SHARE)/zsh/site-functions $(SHARE)/fish/vendor_completions.d
	bin/agent __man >$(SHARE)/man/man1/grapevine.1
	bin/agent completion bash >$(SHARE)/bash-completion/completions/grapevine
	bin/agent completion zsh >$(SHARE)/zsh/site-functions/_grapevine
	bin/agent completion fish >$(SHARE)/fish/vendor_completions.d/grapevine.fish
	mkdir -p $(SHARE)/doc && cp -R bin/notices $(SHARE)/doc/grapevine

notices: ## write the licences of all linked code to bin/notices; fails if one is unknown or a strong copyleft
	@rm -rf bin/notices && mkdir -p bin/notices
	$(GO) -C tools run ./notices ../cli/agent $(sort linux/$(ARCH) $(foreach system,$(SYSTEMS),$(ARCHS:%=$(system)/%))) >bin/notices/THIRD-PARTY-NOTICES
	$(if $(wildcard LICENSE),cp LICENSE bin/notices/)

# tree installs everything into the directory $(1), with the program $(2). $(3) is the directory in which the files will
# be on the user's machine.
define tree
	$(INSTALL) -d $(1)/bin $(1)/lib/systemd/system $(1)/share/grapevine/monitoring
	$(INSTALL) -m 755 $(2) $(1)/bin/grapevine
	$(INSTALL) -m 755 packaging/grapevine-check $(1)/bin/
	ln -sf grapevine $(1)/bin/agent
	cd $(SHARE) && for file in $$(find . -type f); do \
		$(INSTALL) -d "$(abspath $(1))/share/$${file%/*}" && $(INSTALL) -m 644 $$file "$(abspath $(1))/share/$$file" || exit; done
	ln -sf grapevine.1 $(1)/share/man/man1/agent.1
	ln -sf grapevine $(1)/share/bash-completion/completions/agent
	ln -sf grapevine.fish $(1)/share/fish/vendor_completions.d/agent.fish
	$(INSTALL) -m 644 packaging/gateway.yaml packaging/environment packaging/needrestart.conf $(1)/share/grapevine/
	$(INSTALL) -m 644 packaging/monitoring/alerts.yaml packaging/monitoring/dashboard.json $(1)/share/grapevine/monitoring/
	sed 's|/usr/bin/|$(3)/bin/|' packaging/grapevine.service >$(1)/lib/systemd/system/grapevine.service
	chmod 644 $(1)/lib/systemd/system/grapevine.service
endef

# sudo make install does not build, because the files in bin would then belong to root.
built:
	@bin/agent version 2>/dev/null | grep -qF 'agent $(VERSION) (' && test -d $(SHARE) || \
		{ echo 'bin has no build of version $(VERSION): first run "make share" without sudo' >&2; exit 1; }

install: $(if $(SUDO_UID),built,share) ## install into PREFIX (/usr/local), below DESTDIR if it is set
	$(call tree,$(DESTDIR)$(PREFIX),bin/agent,$(PREFIX))

uninstall: ## remove what make install has installed
	cd $(DESTDIR)$(PREFIX) && rm -rf bin/grapevine bin/grapevine-check bin/agent lib/systemd/system/grapevine.service share/grapevine share/doc/grapevine \
		share/man/man1/grapevine.1 share/man/man1/agent.1 share/bash-completion/completions/grapevine share/bash-completion/completions/agent \
		share/zsh/site-functions/_grapevine share/fish/vendor_completions.d/grapevine.fish share/fish/vendor_completions.d/agent.fish

deb: share ## build bin/grapevine_VERSION_ARCH.deb for Debian and Ubuntu
	@rm -rf bin/deb bin/grapevine_*.deb && mkdir -p bin/deb
	GOARCH=$(ARCH) $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o bin/deb/grapevine ./cli/agent
	gzip -9nc $(SHARE)/man/man1/grapevine.1 >bin/deb/grapevine.1.gz
	ARCH=$(ARCH) VERSION=$(PACKAGE_VERSION) $(NFPM) package --packager deb --config packaging/nfpm.yaml --target $(DEB)

# The test upgrades from earlier.deb to grapevine.deb. Both packages contain the same program, and only their versions
# differ.
try-packages: deb ## install, start, upgrade and remove the package in a fresh Debian; needs root and debootstrap
	cp $(DEB) bin/deb/grapevine.deb
	ARCH=$(ARCH) VERSION=0.0.0~earlier $(NFPM) package --packager deb --config packaging/nfpm.yaml --target bin/deb/earlier.deb
	GRAPEVINE_RELEASES=1 GRAPEVINE_PACKAGES=$(CURDIR)/bin/deb $(GO) test -count=1 -vet=off -timeout 30m -v ./packaging

LAST_RELEASE = b2459f8d

try-systemd: deb .tools/grapevine-$(LAST_RELEASE).deb ## follow the install page in a Debian guest with a real systemd; needs root, amd64, mmdebstrap and qemu
	.ci/guest/build .tools/guest systemd-sysv dbus curl passwd procps mount openssl python3-minimal libpython3-stdlib needrestart
	.ci/systemd/boot .tools/guest .tools/grapevine-$(LAST_RELEASE).deb $(DEB)

try-containers: build notices servers ## run the Compose files and the chart under traffic, in a guest with Docker and a kubelet; PARTS='compose chart'; needs root, amd64, mmdebstrap and qemu
	.ci/guest/build .tools/guest-containers docker.io containerd containernetworking-plugins iptables conntrack iproute2 mount socat tini \
		busybox-static ca-certificates docker-cli docker-buildx docker-compose
	.ci/containers/boot .tools/guest-containers $(or $(PARTS),compose chart)

# An earlier release builds its package itself. Its version is lower than any other, so that apt upgrades it.
.tools/grapevine-%.deb:
	rm -rf $@.source && mkdir -p $@.source
	git archive $* | tar -xC $@.source
	$(MAKE) -C $@.source deb VERSION=$* PACKAGE_VERSION=0~$*
	mv $@.source/bin/grapevine_*.deb $@
	rm -rf $@.source

dist: share ## build bin/dist: an archive for each of SYSTEMS (linux darwin) and ARCHS (amd64 arm64), and their checksums
	@rm -rf bin/dist $(PUSHED) && mkdir -p bin/dist
	$(foreach system,$(SYSTEMS),$(foreach arch,$(ARCHS),$(call archive,$(arch),grapevine-$(VERSION)-$(system)-$(arch),$(system))))
	cd bin/dist && sha256sum *.tar.gz >SHA256SUMS

image: ## build the container image grapevine:VERSION with DOCKER (docker)
	$(or $(DOCKER),docker) build --build-arg VERSION=$(VERSION) --tag grapevine:$(VERSION) .

chart: ## build bin/grapevine-VERSION.tgz: the Helm chart, with IMAGE as its default; needs helm
	@rm -rf bin/chart bin/grapevine-*.tgz && mkdir -p bin && cp -R packaging/helm bin/chart
	sed 's|^image: .*|image: $(IMAGE)|' packaging/helm/values.yaml >bin/chart/values.yaml
	helm package bin/chart --version '$(SEMVER)' --app-version '$(VERSION)' --destination bin

current-go:
	@GO='$(GO)' packaging/check-go

release: current-go dist chart ## build the files of a release in bin/dist: archives, Debian packages, the chart, their bills of materials and checksums; needs syft
	for arch in $(ARCHS); do $(MAKE) deb ARCH=$$arch && mv bin/grapevine_*.deb bin/dist/ || exit; done
	mv bin/grapevine-*.tgz bin/dist/
	GO='$(GO)' packaging/sbom '$(VERSION)' $(ARTEFACTS)
	cd bin/dist && sha256sum grapevine* >SHA256SUMS

sign: ## after make release, sign the files in bin/dist; COSIGN_KEY= names a key; needs cosign 3
	for file in $(ARTEFACTS) bin/dist/SHA256SUMS; do cosign sign-blob $(COSIGN_FLAGS) --bundle $$file.sigstore.json $$file || exit; done

# The image is built with the same Go as the archives. Signatures name a digest, because a tag can be moved.
# $(PUSHED)/chart appears last, because it tells make publish that all steps have succeeded.
push: current-go ## after make release, push the image and the chart to REGISTRY, and sign them; needs docker, helm and cosign 3
	@test -n '$(REGISTRY)' || { echo 'set REGISTRY, as for make release' >&2; exit 2; }
	@rm -rf $(PUSHED) && mkdir -p $(PUSHED)
	$(or $(DOCKER),docker) buildx build $(ARCHS:%=--platform linux/%) --pull --sbom=true --provenance=mode=max --metadata-file $(PUSHED)/image.json \
		--build-arg VERSION=$(VERSION) --build-arg GO_VERSION=$(patsubst go%,%,$(shell $(GO) env GOVERSION)) --tag $(IMAGE) --push .
	grep '"containerimage.digest"' $(PUSHED)/image.json | grep -oE 'sha256:[0-9a-f]{64}' >$(PUSHED)/image
	cosign sign $(COSIGN_FLAGS) $(IMAGE)@$$(cat $(PUSHED)/image)
	helm push bin/dist/grapevine-$(SEMVER).tgz oci://$(REGISTRY)/charts >$(PUSHED)/chart.log 2>&1 || { cat $(PUSHED)/chart.log >&2; exit 1; }
	grep '^Digest:' $(PUSHED)/chart.log | grep -oE 'sha256:[0-9a-f]{64}' >$(PUSHED)/unsigned-chart
	cosign sign $(COSIGN_FLAGS) $(REGISTRY)/charts/grapevine@$$(cat $(PUSHED)/unsigned-chart)
	mv $(PUSHED)/unsigned-chart $(PUSHED)/chart

# The release comes last, so that it exists only if its image, its chart and its signatures do.
publish: ## after make release, sign and push unless that is done, and create the release of the tag; needs gh
	@test -n '$(REGISTRY)' || { echo 'set REGISTRY, as for make release' >&2; exit 2; }
	test -s bin/dist/SHA256SUMS.sigstore.json || $(MAKE) sign
	test -s $(PUSHED)/chart || $(MAKE) push
	gh release create $(VERSION) --verify-tag --generate-notes $(if $(findstring ~,$(PACKAGE_VERSION)),--prerelease) bin/dist/*

# The archive contains only files and links. If it contained directories, tar would change the owner and mode of existing
# directories, such as /usr/local/bin.
define archive
	GOOS=$(3) GOARCH=$(1) $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o bin/dist/program ./cli/agent
	$(call tree,bin/dist/$(2),bin/dist/program,/usr/local)
	$(if $(filter darwin,$(3)),rm -r bin/dist/$(2)/bin/grapevine-check bin/dist/$(2)/lib bin/dist/$(2)/share/grapevine/environment bin/dist/$(2)/share/grapevine/needrestart.conf)
	cd bin/dist && find $(2) ! -type d | LC_ALL=C sort | tar --owner=0 --group=0 --numeric-owner --mtime=@$(SOURCE_DATE_EPOCH) -T - -cf - | gzip -9n >$(2).tar.gz
	rm -rf bin/dist/$(2) bin/dist/program

endef
