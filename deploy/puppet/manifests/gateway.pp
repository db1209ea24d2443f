# @summary Runs a gateway of Antiphon with the certificate of Puppet's agent.
#
# New files are checked first. If they have a mistake, the run fails, and the gateway keeps running with the old ones.
#
# @example Every gateway of every region, with the data in Hiera
#   include antiphon::gateway
#
# @example A gateway of eu, without Hiera
#   class { 'antiphon::gateway':
#     fabric  => 'acme',
#     regions => {
#       'eu' => {
#         'gateways' => ['eu-1.example.net'],
#         'brokers'  => ['tls://broker.eu.example.net:4222'],
#         'monitors' => ['http://broker.eu.example.net:8222'],
#         'may_lose' => '25%',
#       },
#       'us' => { 'gateways' => ['us-1.example.net'] },
#     },
#   }
#
# @param fabric
#   The name of the fabric, the same in every region.
#
# @param regions
#   All regions of the fabric, by name. This machine belongs to the region that lists its certificate's name. With
#   `signers`, only that region is needed.
#
# @param signers
#   The operators who may sign the list of regions. Other regions are then trusted as that list describes them.
#
# @param region_list
#   The list that the gateway starts with: the output of `antiphon region init`, `add` or `export`. Needs `signers`.
#
# @param ensure
#   `absent` stops the gateway, and removes its package, its configuration and its key.
#
# @param gateway
#   The name of this gateway, unique in the fabric. Default: the first label of its host name.
#
# @param collectives
#   The collectives that this region shares with the others.
#
# @param transit
#   Carries traffic between two other regions. Set it at all gateways of a region.
#
# @param separate_teams
#   Other teams run the other regions, so these may not lift halts, read requests or carry messages.
#
# @param policy
#   Which requests may leave this region, enter it and pass through it. Without a policy, all may.
#
# @param port
#   Where gateways reach each other, the same in the whole fabric.
#
# @param http
#   The address and port of `/metrics` and `/readyz`.
#
# @param settings
#   More keys of `gateway.toml`. They override the other parameters; `undef` removes a key.
#
# @param certificates
#   The files to copy certificate, key, CA and CRL from. Default: those of Puppet's agent. A new gateway on a Puppet
#   Server needs other files, because the agent's key there may sign certificates.
#
# @param manage_package
#   Installs the package. If false, it must be installed before.
#
# @param package_ensure
#   The version of the package, `installed` or `latest`.
#
# @param package_source
#   A package file on this machine, for packages that are in no repository.
#
# @param manage_service
#   Starts the service, and restarts or reloads it after a change.
#
# @param service_ensure
#   Whether the service runs.
#
# @param service_enable
#   Whether the service starts with the machine.
class antiphon::gateway (
  Antiphon::Name                          $fabric,
  Hash[Antiphon::Name, Antiphon::Region]  $regions,
  Enum['present', 'absent']               $ensure         = 'present',
  Array[Antiphon::Signers]                $signers        = [],
  Optional[String[1]]                     $region_list    = undef,
  Optional[Antiphon::Name]                $gateway        = undef,
  Array[String[1]]                        $collectives    = ['mcollective'],
  Boolean                                 $transit        = false,
  Boolean                                 $separate_teams = false,
  Optional[Antiphon::Policy]              $policy         = undef,
  Integer[1, 65535]                       $port           = 7440,
  String[1]                               $http           = '127.0.0.1:7442',
  Hash[String[1], Any]                    $settings       = {},
  Optional[Antiphon::Certificates]        $certificates   = $facts['antiphon_certificates'],
  Boolean                                 $manage_package = true,
  Antiphon::Version                       $package_ensure = 'installed',
  Optional[Antiphon::Path]                $package_source = undef,
  Boolean                                 $manage_service = true,
  Enum['running', 'stopped']              $service_ensure = 'running',
  Boolean                                 $service_enable = true,
) {
  if $ensure == 'absent' {
    contain antiphon::gateway::absent
  } else {
    unless $certificates {
      fail('antiphon::gateway: Puppet\'s agent has no certificate here: run `puppet ssl bootstrap`, or set certificates')
    }
    if $region_list and $signers.empty {
      fail('antiphon::gateway: region_list needs signers')
    }
    # With a signed list, `regions` does not name all regions.
    if $policy and $signers.empty {
      $rules = [$policy['export'], $policy['accept'], $policy['transit']].flatten.filter |$rule| { $rule }
      $named = [$policy['shut_out'], $rules.map |$rule| { [$rule['from'], $rule['to']] }].flatten
      ($named.unique - [undef] - $regions.keys).each |$name| {
        warning("antiphon::gateway: the policy names ${name}, which is not in regions: after a rename, write the new name there")
      }
    }
    contain antiphon::gateway::install
    contain antiphon::gateway::config
    contain antiphon::gateway::service

    Class['antiphon::gateway::install']
    -> Class['antiphon::gateway::config']
    -> Class['antiphon::gateway::service']
  }
}
