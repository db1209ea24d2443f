# Packages, the container image and the files of a release, with their tests.

# The name and tag in the container image's file.
IMAGE ?= antiphon:latest
# The allocator of packages and images, which takes long to compile.
ALLOCATOR = $(if $(filter dev,$(PROFILE)),,--features jemalloc)
# The version of the release.
VERSION = $(shell deploy/package/version package)
# Builds the program of packages and images without any path of this machine. PROFILE=dev keeps them,
# and so reuses what `make demo` has compiled. The flag keeps other builds apart from these.
PORTABLE = $(if $(filter dev,$(PROFILE)),,RUSTC_WRAPPER="$(CURDIR)/deploy/release/rustc" RUSTFLAGS="--cfg=portable") $(CARGO)
# The time in packages and images, so that equal files give equal packages.
PACKAGED = SOURCE_DATE_EPOCH="$$(git log -1 --format=%ct 2>/dev/null || echo 0)"

# Linked statically with the C library of this machine, which contains the resolvers for files and
# DNS since 2.34. musl would need another toolchain, while all tests run with this one. Cost: a
# larger binary. Only the last step of the build differs, so the static binary stays in target until
# the next build.
image-root: ## build: Write the files of the container image to target/image
	$(PORTABLE) rustc --locked --profile $(PROFILE) $(ALLOCATOR) -p antiphon-cli --bin antiphon \
	  -- -C target-feature=+crt-static
	deploy/container/root target/$(PROFILE:dev=debug)/antiphon target/image

image: image-root ## build: Pack the container image as a file for docker load, podman load and skopeo
	$(PACKAGED) python3 -B deploy/container/pack.py target/image target/antiphon-image.tar $(IMAGE)

# Linked with the C library of EL 8, because a program runs with this library and all later ones. A
# static program would not do: it loads the system's modules for host names, and aborts if they belong
# to another version of the library.
SYSROOT_FLAGS = --sysroot=target/sysroot -Btarget/sysroot/usr/lib64/ -Ltarget/sysroot/usr/lib64
package-program:
	sysroot="$$(.ci/sysroot)" && mkdir -p target && ln -sfn "$$sysroot" target/sysroot
	$(PORTABLE) rustc --locked --profile $(PROFILE) $(ALLOCATOR) -p antiphon-cli --bin antiphon \
	  -- $(addprefix -C link-arg=,$(SYSROOT_FLAGS))
	install -D target/$(PROFILE:dev=debug)/antiphon target/package/antiphon

# Reports a missing tool before the long build, not after it.
rpmbuild:
	@command -v rpmbuild >/dev/null || { echo "rpmbuild is missing: install the package rpm (Debian) or rpm-build" >&2; exit 1; }

rpm: rpmbuild package-program ## build: Build the package for EL 8, EL 9 and SUSE in target/rpm
	$(PACKAGED) deploy/rpm/build target/package/antiphon target/rpm

deb: ## build: Build the Debian package in target/deb (PROFILE=dev builds faster)
	$(PORTABLE) build --locked --profile $(PROFILE) $(ALLOCATOR) -p antiphon-cli
	$(PACKAGED) deploy/debian/build target/$(PROFILE:dev=debug)/antiphon target/deb

release: ## build: Write packages, image, chart, Puppet module, list of components and checksums to target/dist
	deploy/release/committed
	$(MAKE) release-files

release-files: rpmbuild
	$(MAKE) package-program
	$(MAKE) image-root
	$(PACKAGED) deploy/release/build target/package/antiphon target/image target/dist $(ALLOCATOR)

test-image: program ## package: Test the container's files: run a lab's gateway from them (root)
	$(WITH_NATS) && $(MAKE) image-root PROFILE=$(PROFILE) \
	  && tests/package/image target/image "$(PROGRAM)"

test-rpm: rpm ## package: Install the RPM package into an empty folder (root)
	$(WITH_NATS) && tests/package/rpm "$$(ls -t target/rpm/*.rpm | head -1)" target/sysroot

test-release: program ## package: Pack a release twice under different conditions, which must give the same files
	@command -v rpmbuild >/dev/null || { echo "the release was not tested: rpmbuild is not installed"; exit 77; }
	DEPLOY_TOOLS="$$(.ci/deploy-tools)" && export DEPLOY_TOOLS \
	  && SCHEMAS="$$(.ci/cyclonedx)" && export SCHEMAS && $(PACKAGED) tests/release/files "$(PROGRAM)"

# Some crates are compiled again: 9 minutes of processor time.
test-install: ## package: Install a release from its packages, its image, a folder and git, and run each (root)
	export DEB_COMPRESS="-Zgzip -z1" RPM_COMPRESS=w1.gzdio && $(MAKE) release-files PROFILE=dev
	$(WITH_NATS) && tests/release/install target/dist

# It compiles everything twice: some 45 minutes of processor time.
test-reproducible: ## package: Build a release of this commit in two folders, and compare the files
	tests/release/twice

test-package: program ## package: Install, upgrade and remove the package on a separate systemd, and set up two regions (root)
	$(WITH_NATS) && export DEB_COMPRESS="-Zgzip -z1" && binary="$(PROGRAM)" folder=target/deb/test \
	  && old="$$(DEB_VERSION=$(VERSION)~test1 deploy/debian/build $$binary $$folder)" \
	  && new="$$(DEB_VERSION=$(VERSION)~test2 deploy/debian/build $$binary $$folder)" \
	  && tests/package/run "$$old" "$$new" && tests/package/two-regions "$$new" \
	  && tests/package/rpm-scripts "$$binary"
