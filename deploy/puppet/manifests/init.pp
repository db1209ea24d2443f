# @summary Makes the machine of a Choria broker a gateway, with `antiphon config new --install --peer`.
#
# The command runs again when a parameter or one of Choria's files changes, and at each run until it has succeeded.
#
# @example
#   class { 'antiphon':
#     region => 'eu',
#     peers  => { 'us' => 'broker.us.example.net' },
#   }
#
# @param region
#   The name of this data centre.
#
# @param peers
#   The certnames of all brokers of each other region. An entry for this region is ignored, so all can share the value.
#   With an empty hash, the gateway serves its own region alone.
#   A host that leaves this value is removed from the gateway. Peers that it never had stay.
#
# @param peer_cas
#   The CA of each region that has another one, as PEM, best followed by its CRL. An entry for this region is ignored.
#
# @param separate_teams
#   Whether other teams run the other regions. If false, the callers of `peer_cas` keep their names, and so have the rights
#   of this region's callers with the same name. If true, they are renamed. Required when a region's CA is first added.
#
# @param observe
#   Forwards nothing, and records what would be forwarded.
#
# @param may_lose
#   The share of its nodes that the region may suddenly lose before commands exit with 2. `100%` switches that off.
#   Without this parameter, a new region gets `25%`, and any other keeps its value.
#
# @param options
#   More arguments of the command, such as `--no-transit`.
#
# @param ensure
#   `absent` stops the gateway, and removes its package, its configuration and its keys.
#
# @param manage_package
#   Installs the package. If false, it must be installed before.
#
# @param package_ensure
#   The version of the package, `installed` or `latest`.
#
# @param package_source
#   A package file on this machine, for packages that are in no repository.
class antiphon (
  Antiphon::Name                                                   $region,
  Hash[Antiphon::Name, Variant[String[1], Array[String[1], 1]]]    $peers,
  Hash[Antiphon::Name, String[1]]                                  $peer_cas       = {},
  Optional[Boolean]                                                $separate_teams = undef,
  Boolean                                                          $observe        = false,
  Optional[Antiphon::Share]                                        $may_lose       = undef,
  Array[String[1]]                                                 $options        = [],
  Enum['present', 'absent']                                        $ensure         = 'present',
  Boolean                                                          $manage_package = true,
  Antiphon::Version                                                $package_ensure = 'installed',
  Optional[Antiphon::Path]                                         $package_source = undef,
) {
  if $ensure == 'absent' {
    contain antiphon::absent
  } else {
    contain antiphon::join

    if $manage_package {
      package { 'antiphon':
        ensure => $package_ensure,
        source => $package_source,
        before => Class['antiphon::join'],
      }
    }
  }
}
