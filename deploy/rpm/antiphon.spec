# The package for EL 8, EL 9 and SUSE, best built by `make rpm`. deploy/rpm/build writes the files to
# %%{content}, and passes the version and the oldest C library that the binary runs with.
Name: antiphon
Version: %{package_version}
Release: 1
Summary: Choria client and gateway that finish jobs across data centres
License: Apache-2.0
# Would also require what the manual's examples need.
AutoReqProv: no
Requires: systemd
Requires: libc.so.6(GLIBC_%{glibc})(64bit)
Requires: libgcc_s.so.1()(64bit)
Requires(post): systemd

%description
A client for Choria that groups the replies of a whole fleet, records which
nodes a job missed, and finishes the job later. It uses your existing
client.conf. The package also contains an optional gateway for the brokers,
which tracks offline nodes and joins data centres, and a node server. It
starts neither until you configure it.

%install
cp -a %{content}/. %{buildroot}

%post
systemd-sysusers antiphon.conf
systemd-tmpfiles --create antiphon.conf || :
if [ "$1" = 1 ]; then
  # The distribution decides whether new services are enabled.
  systemctl --no-reload preset antiphon-gateway.service antiphon-node.service >/dev/null 2>&1 || :
fi

%preun
if [ "$1" = 0 ]; then
  systemctl --no-reload disable --now antiphon-gateway.service antiphon-node.service >/dev/null 2>&1 || :
fi

%postun
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || :
  if [ "$1" -ge 1 ]; then
    # SIGTERM drains a gateway first, so nothing is lost while a sibling works.
    # After a downgrade, the older release may not have this script.
    /usr/lib/antiphon/restart systemctl || systemctl try-restart antiphon-gateway.service antiphon-node.service || :
  fi
fi

%files
/usr/bin/antiphon
/usr/lib/antiphon
/usr/lib/systemd/system/antiphon-certificates.service
/usr/lib/systemd/system/antiphon-gateway.service
/usr/lib/systemd/system/antiphon-node.service
/usr/lib/sysusers.d/antiphon.conf
/usr/lib/tmpfiles.d/antiphon.conf
/usr/share/bash-completion/completions/antiphon
/usr/share/fish/vendor_completions.d/antiphon.fish
/usr/share/zsh/site-functions/_antiphon
%doc /usr/share/doc/antiphon
%doc /usr/share/man/man1/*
%dir /etc/antiphon
