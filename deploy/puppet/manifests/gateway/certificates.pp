# @summary Copies the files that prove the gateway and its peers, because its user cannot read those of Puppet's agent.
#
# New files are first copied beside those in use, and checked there. A running gateway notices renewed files by itself.
#
# @param suffix
#   The end of the names: `.new` for files that are not checked yet, nothing for those in use.
#
# @api private
define antiphon::gateway::certificates (
  Enum['', '.new'] $suffix,
) {
  $from = $antiphon::gateway::certificates
  $public = { 'ensure' => 'file', 'owner' => 'root', 'group' => 'root', 'mode' => '0644' }
  # Without backup, because Puppet would keep copies of old keys.
  $private = {
    'ensure' => 'file', 'owner' => 'antiphon', 'group' => 'antiphon', 'mode' => '0600', 'show_diff' => false, 'backup' => false,
  }
  $copies = { 'ca' => 'ca', 'crl' => 'crl', 'certificate' => 'gateway' }
  $copies.each |$kind, $name| {
    if $from[$kind] {
      # One file may contain both the certificate and the key.
      $access = if $from[$kind] == $from['key'] { $private } else { $public }
      file { "/etc/antiphon/${name}${suffix}.pem":
        source => $from[$kind],
        *      => $access,
      }
    }
  }
  antiphon::region_cas().each |$region, $ca| {
    file { "/etc/antiphon/${region}-ca${suffix}.pem":
      content => $ca,
      *       => $public,
    }
  }

  file { "/etc/antiphon/gateway-key${suffix}.pem":
    source => $from['key'],
    *      => $private,
  }
}
