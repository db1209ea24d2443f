# @summary Removes the gateway, with its configuration and the copy of the agent's key.
#
# @api private
class antiphon::gateway::absent {
  $files = [
    'gateway.toml', 'gateway.new.toml', 'policy.toml', 'policy.new.toml', 'regions.list', 'regions.new.list',
    'gateway.pem', 'gateway.new.pem', 'gateway-key.pem', 'gateway-key.new.pem',
  ]
  file { $files.map |$name| { "/etc/antiphon/${name}" }:
    ensure => absent,
    # Otherwise Puppet keeps copies of the key.
    backup => false,
  }

  if $antiphon::gateway::manage_service {
    # The gateway drains before it stops.
    service { 'antiphon-gateway':
      ensure => stopped,
      enable => false,
    }
    Service['antiphon-gateway'] -> File['/etc/antiphon/gateway.toml']
  }
  if $antiphon::gateway::manage_package {
    package { 'antiphon':
      ensure => absent,
    }
    File['/etc/antiphon/gateway.toml'] -> Package['antiphon']
  }
}
