# @summary Runs the command that installs the gateway, and keeps its service running.
#
# @api private
class antiphon::join {
  $folder = '/etc/antiphon/puppet'
  $join = 'antiphon config new --install'
  $cas = $antiphon::peer_cas - $antiphon::region

  file { $folder:
    ensure => directory,
    owner  => 'root',
    group  => 'root',
    mode   => '0755',
    before => Exec[$join],
  }
  $cas.each |$name, $pem| {
    file { "${folder}/${name}.pem":
      ensure  => file,
      content => $pem,
      owner   => 'root',
      group   => 'root',
      mode    => '0644',
      before  => Exec[$join],
    }
  }

  $arguments = [
    "--region=${antiphon::region}",
    ($antiphon::peers - $antiphon::region).map |$name, $hosts| { "--peer=${name}=${[$hosts].flatten.join(',')}" },
    $cas.keys.map |$name| { "--peer-ca=${name}=${folder}/${name}.pem" },
    $antiphon::observe ? { true => '--observe', default => '--forward' },
    # Puppet must not wait for an operator. The run after the signature resumes.
    '--wait=0s',
    $antiphon::options,
  ].flatten.shellquote

  # The checksum of the inputs is stored only after a success. With `refreshonly`, a failed command would not run again.
  $inputs = "/etc/choria/*.conf /etc/choria/plugin.d/*.cfg ${folder}/*.pem"
  $checksum = "{ echo ${sha256($arguments)}; cat ${inputs} 2>/dev/null; } | sha256sum"
  $steps = [
    "rm -f ${folder}/applied",
    # In the locale C, Puppet fails at output that is not ASCII, such as the arrow of `systemctl enable`.
    "{ ${join} ${arguments} && ${checksum} >${folder}/applied; } 2>&1 | tr -cd '\\n -~'",
    "test -e ${folder}/applied",
  ]
  exec { $join:
    command   => $steps.join('; '),
    unless    => "test -e /etc/antiphon/gateway.toml && test \"\$(${checksum})\" = \"\$(cat ${folder}/applied)\"",
    path      => ['/usr/sbin', '/usr/bin', '/sbin', '/bin'],
    provider  => shell,
    logoutput => true,
  }
  Service <| title == 'choria-broker' |> -> Exec[$join]

  service { 'antiphon-gateway':
    ensure  => running,
    enable  => true,
    require => Exec[$join],
  }
}
