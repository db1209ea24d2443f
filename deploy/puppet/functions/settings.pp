# @summary Returns the keys of `gateway.toml`, from the parameters of the class `antiphon::gateway`.
#
# @param host The name in this machine's certificate.
# @param suffix The end of the names of the files beside it: `.new` for those that are not checked yet.
#
# @return The keys and their values.
#
# @api private
function antiphon::settings(String[1] $host, Enum['', '.new'] $suffix) >> Hash {
  $regions = $antiphon::gateway::regions
  $own = $regions.filter |$name, $region| { $host in $region['gateways'] }.keys
  unless $own.length == 1 {
    fail("antiphon::gateway: ${host} must be among the gateways of one region, but it is in ${own.length}")
  }
  $region = $own[0]
  unless $regions[$region]['brokers'] {
    fail("antiphon::gateway: region ${region} has no brokers")
  }

  $label = $host.split('[.]')[0]
  $hosts = $regions.values.map |$one| { $one['gateways'] }.flatten
  $namesakes = $hosts.filter |$one| { $one.split('[.]')[0] == $label }
  if !$antiphon::gateway::gateway and $namesakes.length > 1 {
    fail("antiphon::gateway: ${namesakes.join(' and ')} would have the same name: set gateway on each of them")
  }

  # Regions that open all links themselves cannot be dialled.
  $dialled = $regions.filter |$name, $one| { $name != $region and $one['reach'] != 'siblings' }
  $seeds = $dialled.values.map |$one| { $one['gateways'] }.flatten

  $port = $antiphon::gateway::port
  $ca = "ca${suffix}.pem"
  $crl = $antiphon::gateway::certificates['crl'] ? { undef => [], default => ["crl${suffix}.pem"] }
  $tls = {
    'certificate' => "gateway${suffix}.pem",
    'key'         => "gateway-key${suffix}.pem",
    'ca'          => $ca,
    'crl'         => $crl,
  }
  # Callers have certificates of the same CA. Rules that name callers need it.
  $policy = $antiphon::gateway::policy ? {
    undef   => {},
    default => { 'policy' => { 'file' => "policy${suffix}.toml", 'callers' => { 'ca' => $ca, 'crl' => $crl } } },
  }
  # Regions without a CA of their own have that of this machine. It is listed for each of them, because gateways accept a
  # CA that is listed for one region for no other.
  $others = antiphon::region_cas()
  $files = $regions.keys.map |$name| {
    [$name, $others[$name] ? { undef => $ca, default => "${name}-ca${suffix}.pem" }]
  }
  $cas = $others.empty ? {
    true    => {},
    default => { 'cas' => Hash($files) },
  }
  # Earlier releases do not know these keys.
  $may_lose = $regions[$region]['may_lose']
  $nodes = $may_lose ? { undef => {}, default => { 'nodes' => { 'may_lose' => $may_lose } } }
  $teams = $antiphon::gateway::separate_teams ? { true => { 'separate_teams' => true }, default => {} }
  $list = $antiphon::gateway::region_list ? { undef => {}, default => { 'list' => "regions${suffix}.list" } }
  # A region that only Hiera names stays trusted, and so does any region until the first list has arrived over a link.
  $unlisted = ($list.empty or $regions.length > 1) ? { true => {}, default => { 'unlisted' => 'refuse' } }
  $listed = $antiphon::gateway::signers.empty ? {
    true    => {},
    default => { 'regions' => { 'signers' => $antiphon::gateway::signers } + $list + $unlisted },
  }
  $defaults = {
    'fabric'   => $antiphon::gateway::fabric,
    'region'   => $region,
    'gateway'  => $antiphon::gateway::gateway.lest || { $label },
    'broker'   => {
      'servers'  => $regions[$region]['brokers'],
      'monitors' => $regions[$region]['monitors'],
      'tls'      => $tls,
    },
    'link'     => {
      'listen'    => "0.0.0.0:${port}",
      'advertise' => "${host}:${port}",
      'reach'     => $regions[$region]['reach'],
      'seeds'     => $seeds.map |$seed| { "${seed}:${port}" },
      'tls'       => $tls,
    },
    # Puppet's CA signs any URI that a node requests, so only the host names of all regions identify gateways.
    'identity' => {
      'unnamed' => 'refuse',
      'names'   => Hash($regions.map |$name, $one| { [$name, $one['gateways']] }),
    } + $cas,
    'export'   => { 'collectives' => $antiphon::gateway::collectives },
    'transit'  => { 'allow' => $antiphon::gateway::transit },
    'http'     => { 'listen' => $antiphon::gateway::http },
  }
  # At the first run, the other names do not exist before the check.
  $overrides = antiphon::with_suffix($antiphon::gateway::settings, $suffix)
  antiphon::merge($defaults + $nodes + $teams + $listed + $policy, $overrides)
}
