# @summary Runs the service. A new policy or configuration reloads it, or restarts it if a changed key needs that.
#
# @api private
class antiphon::gateway::service {
  if $antiphon::gateway::manage_service {
    if $antiphon::gateway::policy {
      exec { 'systemctl reload antiphon-gateway':
        path        => ['/usr/bin', '/bin'],
        onlyif      => 'systemctl is-active --quiet antiphon-gateway',
        refreshonly => true,
        subscribe   => File['/etc/antiphon/policy.toml'],
        require     => File['/etc/antiphon/gateway.toml'],
        before      => Service['antiphon-gateway'],
      }
    }

    # The file has passed the checks, so the reload fails only if the gateway needs a restart, runs a release that cannot
    # reload, or has no admin socket in the usual place.
    exec { 'apply the configuration of antiphon-gateway':
      command     => 'runuser -u antiphon -- antiphon gateway reload || systemctl restart antiphon-gateway',
      path        => ['/usr/sbin', '/usr/bin', '/sbin', '/bin'],
      provider    => shell,
      onlyif      => 'systemctl is-active --quiet antiphon-gateway',
      refreshonly => true,
      subscribe   => File['/etc/antiphon/gateway.toml'],
      before      => Service['antiphon-gateway'],
    }

    if $antiphon::gateway::region_list {
      File['/etc/antiphon/regions.list'] ~> Exec['apply the configuration of antiphon-gateway']
    }

    service { 'antiphon-gateway':
      ensure => $antiphon::gateway::service_ensure,
      enable => $antiphon::gateway::service_enable,
    }
  }
}
