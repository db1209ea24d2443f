# @summary Writes the certificates, the list of regions, `gateway.toml` and `policy.toml`, after a check.
#
# New files are first written beside those in use, as `*.new.pem` and `*.new.toml`. They replace the others if the gateway
# accepts all of them together. If not, they stay, so that the operator can read the lines that the error names.
#
# @api private
class antiphon::gateway::config {
  $folder = '/etc/antiphon'
  $header = "# Written by Puppet (class antiphon::gateway), which overwrites changes.\n\n"
  $policy = $antiphon::gateway::policy
  $list = $antiphon::gateway::region_list
  $check = 'check the new configuration'

  # The gateway's user must be able to read all files.
  $antiphon = 'runuser -u antiphon -- antiphon'
  $policy_check = $policy ? {
    undef   => [],
    default => ["${antiphon} policy check --replaces ${folder}/policy.toml ${folder}/policy.new.toml"],
  }
  # If Vault issues the certificate, there is none before the first start.
  $identity_check = antiphon::settings($trusted['certname'], '.new').dig('identity', 'vault') ? {
    undef   => ["${antiphon} identity verify --config ${folder}/gateway.new.toml"],
    default => [],
  }
  $checks = $policy_check + ["${antiphon} config check ${folder}/gateway.new.toml"] + $identity_check
  $command = $checks.join(' && ')
  # `unless` checks at each run. The command only runs if that fails, and then reports why.
  exec { $check:
    command  => $command,
    unless   => $command,
    path     => ['/usr/sbin', '/usr/bin', '/sbin', '/bin'],
    provider => shell,
  }

  antiphon_key_check { $antiphon::gateway::certificates['certificate']:
    installed => "${folder}/gateway.pem",
    before    => Antiphon::Gateway::Certificates['certificates.new'],
  }

  ['.new', ''].each |$suffix| {
    $order = $suffix ? {
      ''      => { 'require' => Exec[$check] },
      default => { 'before' => Exec[$check] },
    }
    antiphon::gateway::certificates { "certificates${suffix}":
      suffix => $suffix,
      *      => $order,
    }
    if $policy {
      file { "${folder}/policy${suffix}.toml":
        ensure  => file,
        content => "${header}${antiphon::toml($policy)}",
        owner   => 'root',
        group   => 'root',
        mode    => '0644',
        *       => $order,
      }
    }
    if $list {
      file { "${folder}/regions${suffix}.list":
        ensure  => file,
        content => $list,
        owner   => 'root',
        group   => 'root',
        mode    => '0644',
        *       => $order,
      }
    }
    file { "${folder}/gateway${suffix}.toml":
      ensure  => file,
      content => "${header}${antiphon::toml(antiphon::settings($trusted['certname'], $suffix))}",
      owner   => 'root',
      group   => 'root',
      mode    => '0644',
      *       => $order,
    }
  }
  # The gateway's file names the others.
  Antiphon::Gateway::Certificates['certificates'] -> File["${folder}/gateway.toml"]
  if $policy {
    File["${folder}/policy.toml"] -> File["${folder}/gateway.toml"]
  }
  if $list {
    File["${folder}/regions.list"] -> File["${folder}/gateway.toml"]
  }
}
