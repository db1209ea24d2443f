# @summary Removes the gateway of the class `antiphon`, with its configuration and its keys.
#
# @api private
class antiphon::absent {
  # This also stops the service that copies the agent's key.
  service { 'antiphon-gateway':
    ensure => stopped,
    enable => false,
  }

  $files = [
    'gateway.toml', 'install.toml', 'sources.toml', 'standby.toml', 'puppet',
    'gateway.pem', 'gateway-key.pem', 'vouch.pem', 'vouch-key.pem', 'vouch-key.pending.pem',
    'own.pem', 'own-key.pem', 'own-key.pending.pem',
  ]
  file { $files.map |$name| { "/etc/antiphon/${name}" }:
    ensure  => absent,
    force   => true,
    # Otherwise Puppet keeps copies of the keys.
    backup  => false,
    require => Service['antiphon-gateway'],
  }

  if $antiphon::manage_package {
    package { 'antiphon':
      ensure  => absent,
      require => File['/etc/antiphon/gateway.toml'],
    }
  }
}
