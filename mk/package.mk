# Packages, the container image and the files of a release, with their tests.

# The name and tag in the container image's file.
IMAGE ?= antiphon:latest
# The architecture of packages and images, if it is not that of this machine: arm64.
ARCH =
# The allocator of packages and images, which takes long to compile.
ALLOCATOR = $(if $(filter dev,$(PROFILE)),,--features jemalloc)
# The version of the release.
VERSION = $(shell deploy/package/version package)
# Makes functions call each other directly. With full RELRO, rustc calls them through a table, which costs
# each process megabytes of relocations, and each call a read of memory. `-z now` restores that protection.
DIRECT_CALLS = -C relro-level=partial -C link-arg=-Wl,-z,now
# Builds the program of packages and images without any path of this machine. PROFILE=dev keeps them,
# and so reuses what `make demo` has compiled. The flag keeps other builds apart from these.
PORTABLE = $(if $(filter dev,$(PROFILE)),,RUSTC_WRAPPER="$(CURDIR)/deploy/release/rustc" RUSTFLAGS="--cfg=portable $(DIRECT_CALLS)")
# The time in packages and images, so that equal files give equal packages.
PACKAGED = SOURCE_DATE_EPOCH="$$(git log -1 --format=%ct 2>/dev/null || echo 0)"

MACHINE := $(or $(patsubst amd64,x86_64,$(ARCH:arm64=aarch64)),$(shell uname -m))
ifeq ($(MACHINE),$(shell uname -m))
  OUT = target
  COMPILER = $(CARGO) rustc
  COMPILED = target/$(PROFILE:dev=debug)/antiphon
else ifeq ($(MACHINE),aarch64)
  OUT = target/arm64
  COMPILER = CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc \
    .ci/cross-rust aarch64-unknown-linux-gnu rustc --target-dir target/cross
  COMPILED = target/cross/aarch64-unknown-linux-gnu/$(PROFILE:dev=debug)/antiphon
  STATIC_FLAGS = -C linker="$(CURDIR)/deploy/container/link-arm64"
  package-program image-root: arm64-tools
else
  $(error ARCH must be arm64 or the architecture of this machine, found $(ARCH))
endif
# Builds the program. Options for its last step follow.
COMPILE = $(PORTABLE) $(COMPILER) --locked --profile $(PROFILE) $(ALLOCATOR) -p antiphon-cli --bin antiphon --

arm64-tools:
	@.ci/arm64-tools

# Linked statically with the C library of this machine, which contains the resolvers for files and
# DNS since 2.34. musl would need another toolchain, while all tests run with this one. Cost: a
# larger binary. Only the last step of the build differs, so the static binary stays in target until
# the next build.
image-root: ## build: Write the files of the container image to target/image
	$(COMPILE) -C target-feature=+crt-static $(STATIC_FLAGS)
	deploy/container/root $(COMPILED) $(OUT)/image

image: image-root ## build: Pack the container image as a file for docker load, podman load and skopeo
	$(PACKAGED) python3 -B deploy/container/pack.py $(OUT)/image $(OUT)/antiphon-image.tar $(IMAGE)

# Linked with the C library of EL 8, because a program runs with this library and all later ones. A
# static program would not do: it loads the system's modules for host names, and aborts if they belong
# to another version of the library.
SYSROOT_FLAGS = --sysroot=$(OUT)/sysroot -B$(OUT)/sysroot/usr/lib64/ -L$(OUT)/sysroot/usr/lib64
ifeq ($(MACHINE),aarch64)
  # This sysroot has no libgcc_s, and the compiler's refers to a later C library. Each system has its own.
  SYSROOT_FLAGS += -Wl,--allow-shlib-undefined
endif
package-program:
	sysroot="$$(.ci/sysroot $(MACHINE))" && mkdir -p $(OUT) && ln -sfn "$$sysroot" $(OUT)/sysroot
	$(COMPILE) $(addprefix -C link-arg=,$(SYSROOT_FLAGS))
	install -D $(COMPILED) $(OUT)/package/antiphon

# Reports a missing tool before the long build, not after it.
rpmbuild:
	@command -v rpmbuild >/dev/null || { echo "rpmbuild is missing: install the package rpm (Debian) or rpm-build" >&2; exit 1; }

rpm: rpmbuild package-program ## build: Build the package for EL 8, EL 9 and SUSE in target/rpm
	$(PACKAGED) deploy/rpm/build $(OUT)/package/antiphon $(OUT)/rpm

deb: package-program ## build: Build the Debian package in target/deb (PROFILE=dev builds faster; ARCH=arm64)
	$(PACKAGED) deploy/debian/build $(OUT)/package/antiphon $(OUT)/deb

release: ## build: Write packages, image, chart, Puppet module, list of components and checksums to target/dist
	deploy/release/committed
	$(MAKE) release-files

# The folder is emptied first.
RELEASE_FOLDER = $(OUT)/dist
release-files: rpmbuild
	$(MAKE) package-program
	$(MAKE) image-root
	$(PACKAGED) deploy/release/build $(OUT)/package/antiphon $(OUT)/image "$(RELEASE_FOLDER)" $(ALLOCATOR)

test-image: program ## package: Test the container's files: run a lab's gateway from them (root)
	$(WITH_NATS) && $(MAKE) image-root PROFILE=$(PROFILE) \
	  && tests/package/image target/image "$(PROGRAM)"

test-rpm: rpm ## package: Install the RPM package into an empty folder (root)
	$(WITH_NATS) && tests/package/rpm "$$(ls -t target/rpm/*.rpm | head -1)" target/sysroot

test-deb: deb ## package: Test that the program of the Debian package needs only an old C library
	tests/package/old-libc "$$(ls -t $(OUT)/deb/*.deb | head -1)"

test-arm64: program ## package: Build packages and image for arm64, and run their gateways under qemu-user
	@command -v rpmbuild >/dev/null || { echo "skipped: rpmbuild is not installed"; exit 77; }
	.ci/arm64-tools --install
	DEB_COMPRESS="-Zgzip -z1" RPM_COMPRESS=w1.gzdio $(MAKE) --jobs=1 deb rpm image ARCH=arm64
	$(WITH_NATS) && tests/package/arm64 target/arm64 "$(PROGRAM)"

# The C code of these libraries needs Apple's SDK. A check links nothing, so cargo may skip their build
# scripts, which it does if its configuration has any key under their `links` name.
C_LIBRARIES = zstd ring_core_$(shell $(CARGO) pkgid ring | sed 's/.*@//' | tr . _)_
check-macos: ## package: Check that the Rust code of the command compiles for macOS
	.ci/debian-packages clang
	@command -v clang >/dev/null || { echo "skipped: clang is not installed"; exit 77; }
	CC_aarch64_apple_darwin=clang .ci/cross-rust aarch64-apple-darwin check --target-dir target/cross --locked -p antiphon-cli \
	  $(foreach library,$(C_LIBRARIES),--config 'target.aarch64-apple-darwin.$(library).skipped="yes"')

test-release: program ## package: Pack a release twice under different conditions, which must give the same files
	@command -v rpmbuild >/dev/null || { echo "the release was not tested: rpmbuild is not installed"; exit 77; }
	DEPLOY_TOOLS="$$(.ci/deploy-tools)" && export DEPLOY_TOOLS \
	  && SCHEMAS="$$(.ci/cyclonedx)" && export SCHEMAS && $(PACKAGED) tests/release/files "$(PROGRAM)"

test-publish: program ## package: Publish a release to a registry on loopback, and fetch its image and chart
	.ci/debian-packages skopeo rpmbuild openssl
	@hash skopeo rpmbuild openssl || { echo "skipped: this needs skopeo, rpmbuild and openssl"; exit 77; }
	tools="$$(.ci/deploy-tools)" && registry="$$(.ci/debian-program docker-registry docker-registry)" \
	  && HELM="$$tools/bin/helm" $(PACKAGED) tests/release/publish "$(PROGRAM)" "$$registry"

# Some crates are compiled again.
test-install: ## package: Install a release from its packages, its image, a folder and git, and run each (root)
	export DEB_COMPRESS="-Zgzip -z1" RPM_COMPRESS=w1.gzdio && $(MAKE) release-files PROFILE=dev
	$(WITH_NATS) && tests/release/install target/dist

# The clone compiles everything again.
test-reproducible: ## package: Build a release here and in a fresh clone, and compare the files
	tests/release/twice

test-package: program ## package: Install, upgrade and remove the package on a separate systemd, and set up two regions (root)
	$(WITH_NATS) && export DEB_COMPRESS="-Zgzip -z1" && binary="$(PROGRAM)" folder=target/deb/test \
	  && old="$$(DEB_VERSION=$(VERSION)~test1 deploy/debian/build $$binary $$folder)" \
	  && new="$$(DEB_VERSION=$(VERSION)~test2 deploy/debian/build $$binary $$folder)" \
	  && tests/package/run "$$old" "$$new" && tests/package/two-regions "$$new" \
	  && tests/package/rpm-scripts "$$binary"
