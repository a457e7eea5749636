# tools/gate-packages builds this from a directory that holds the installed files.
Name: quorate-dnf
Version: %{quorate_version}
Release: 1
Summary: Stops dnf from installing packages that a Quorate ledger does not trust
License: Apache-2.0
Requires: python3-dnf
AutoReqProv: no
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none

%description
A plugin for dnf 4 that checks every package file against a gate policy before anything is installed.

%install
cp -a %{quorate_files}/. %{buildroot}

%files
%defattr(-, root, root, -)
/usr/bin/quorate-gate
/usr/libexec/quorate-gate
%{quorate_site}/dnf-plugins/quorate.py
%{quorate_site}/quorate_dnf.py
%dir /etc/quorate-gate
%config(noreplace) /etc/quorate-gate/repositories.toml
%config(noreplace) /etc/dnf/plugins/quorate.conf
