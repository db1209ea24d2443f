# @summary Runs the command that installs the gateway, and keeps its service running.
#
# @api private
class antiphon::join {
  $folder = '/etc/antiphon/puppet'
  $join = 'antiphon config new --install'
  $peers = $antiphon::peers - $antiphon::region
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

  # Each line is REGION=HOST, without a port and without the suffix of a gateway's own certificate.
  $wanted = $peers.map |$name, $hosts| {
    [$hosts].flatten.join(',').split(',').map |$host| {
      "${name}=${host.strip.downcase.regsubst('(\.antiphon)?\.?(:\d+)?$', '')}\n"
    }
  }
  file { "${folder}/wanted":
    ensure  => file,
    content => $wanted.flatten.join,
    owner   => 'root',
    group   => 'root',
    mode    => '0644',
    before  => Exec[$join],
  }

  # The file `added` has the peers that this class has named, so those of an operator stay. A run that failed may not
  # have installed its peers, and the command refuses to remove an unknown one.
  $find_removals = @("END"/L$)
    \$(grep -vxFf ${folder}/wanted ${folder}/added | while IFS== read -r region host; do \
    grep -qsF -e "\"\$host\"" -e "'\$host'" /etc/antiphon/gateway.toml && echo "--remove=\$host"; done)
    |-END
  $removals = if '--force' in $antiphon::options { '' } else { $find_removals }

  $arguments = [
    "--region=${antiphon::region}",
    $peers.map |$name, $hosts| { "--peer=${name}=${[$hosts].flatten.join(',')}" },
    $cas.keys.map |$name| { "--peer-ca=${name}=${folder}/${name}.pem" },
    $antiphon::separate_teams ? { undef => [], true => '--separate-teams', false => '--same-team' },
    $antiphon::observe ? { true => '--observe', default => '--forward' },
    $antiphon::may_lose ? { undef => [], default => "--may-lose=${antiphon::may_lose}" },
    # Puppet must not wait for an operator. The run after the signature resumes.
    '--wait=0s',
    $antiphon::options,
  ].flatten.shellquote

  # The checksum of the inputs is stored only after a success. With `refreshonly`, a failed command would not run again.
  $inputs = "/etc/choria/*.conf /etc/choria/plugin.d/*.cfg ${folder}/*.pem"
  $checksum = "{ echo ${sha256($arguments)}; cat ${inputs} 2>/dev/null; } | sha256sum"
  $steps = [
    "rm -f ${folder}/applied",
    "touch ${folder}/added",
    "sort -u -o ${folder}/added ${folder}/added ${folder}/wanted",
    # In the locale C, Puppet fails at output that is not ASCII, such as the arrow of `systemctl enable`.
    "{ ${join} ${arguments} ${removals} && ${checksum} >${folder}/applied; } 2>&1 | tr -cd '\\n -~'",
    "test -e ${folder}/applied && cp ${folder}/wanted ${folder}/added",
  ]
  $is_current = [
    "test -e /etc/antiphon/gateway.toml -a -e ${folder}/added",
    "test \"\$(${checksum})\" = \"\$(cat ${folder}/applied)\"",
    # An installed gateway switches to its own certificate only in a second run.
    if '--own-certificate' in $antiphon::options { 'grep -qF /etc/antiphon/own.pem /etc/antiphon/sources.toml' } else { [] },
  ].flatten
  # Puppet repeats a failed command in its error. With all steps in it, that would hide the reason in the line above.
  file { "${folder}/join":
    ensure  => file,
    content => "${steps.join("\n")}\n",
    owner   => 'root',
    group   => 'root',
    mode    => '0600',
    before  => Exec[$join],
  }
  exec { $join:
    command   => "sh ${folder}/join",
    unless    => $is_current.join(' && '),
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
