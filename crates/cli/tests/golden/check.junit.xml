<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="antiphon check" tests="160" failures="4" errors="0" skipped="132">
  <testsuite name="identity" tests="26" failures="0" errors="0" skipped="26">
    <testcase classname="antiphon.check.identity" name="IDENT-001 Gateway certificates are renewed in time"><skipped message="not checked at us-2, which did not answer (the rest: the first expires in 90 days)"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-002 No gateway certificate is about to expire"><skipped message="not checked at us-2, which did not answer (the rest: the first expires in 90 days)"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-003 All gateways trust the same CAs"><skipped message="not checked at us-2, which did not answer (the rest: 1 CA everywhere)"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-004 Every region accepts the callers of all regions"><skipped message="not checked at us-2, which did not answer (the rest: 1 CA everywhere)"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-005 Trusted CAs are valid for another month"><skipped message="not checked at us-2, which did not answer (the rest: the first expires in 900 days)"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-006 No link was refused in the last hour"><skipped message="not checked at us-2, which did not answer (the rest: none)"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-007 No signed statement was rejected in the last hour"><skipped message="not checked at us-2, which did not answer (the rest: none)"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-008 Gateway ids are unique"><skipped message="not checked at us-2, which did not answer (the rest: 5 ids)"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-009 Certificates name their region in an alternative name"><skipped message="not checked at us-2, which did not answer (the rest: no gateway uses the Common Name)"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-010 All regions can verify the same callers"><skipped message="not checked at us-2, which did not answer (the rest: 1 CA everywhere, 1 issuer)"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-011 Vault issues new certificates"><skipped message="not checked at us-2, which did not answer"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-012 Renewed certificates are used"><skipped message="not checked at us-2, which did not answer (the rest: none is left unused)"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-013 Callers from other regions can be verified"><skipped message="not checked at us-2, which did not answer"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-014 Each region has its own CA, if CAs are bound to regions"><skipped message="not checked at us-2, which did not answer (the rest: no CA is bound to several regions)"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-015 CRLs apply wherever their CA is trusted"><skipped message="not checked at us-2, which did not answer"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-016 CRLs for links are current"><skipped message="not checked at us-2, which did not answer"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-017 Only the listed CAs can verify callers"><skipped message="not checked at us-2, which did not answer (the rest: no gateway trusts other CAs below a shared root)"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-020 The list of regions is consistent"><skipped message="not checked at us-2, which did not answer"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-021 All linked regions are listed"><skipped message="not checked at us-2, which did not answer"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-022 Callers of listed regions are verified with the list"><skipped message="not checked at us-2, which did not answer"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-025 Regions that a URI can add"><skipped message="not checked at us-2, which did not answer (the rest: nothing to note)"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-030 Renewed certificates have a known CA"><skipped message="not checked at us-2, which did not answer (the rest: 5 gateways)"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-031 The list has room for revocations"><skipped message="not checked at us-2, which did not answer"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-032 Vouching admits only callers on the nodes' whitelist"><skipped message="not checked at us-2, which did not answer (the rest: no gateway reports one)"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-033 No gateway's key can sign certificates"><skipped message="not checked at us-2, which did not answer (the rest: no gateway reports one)"/></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-034 Copies of certificates are up to date"><skipped message="needs root on the machine of an installed gateway"/></testcase>
  </testsuite>
  <testsuite name="membership" tests="17" failures="1" errors="0" skipped="11">
    <testcase classname="antiphon.check.membership" name="MEMB-001 Every gateway is active"><skipped message="not checked at us-2, which did not answer (the rest: 6 gateways)"/></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-002 Active gateways take messages from their broker"><skipped message="not checked at us-2, which did not answer (the rest: 5 gateways)"/></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-003 Every gateway in gossip has sent an advert"><skipped message="not checked at us-2, which did not answer (the rest: all have)"/></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-004 Gossip has every gateway's address"><skipped message="not checked at us-2, which did not answer (the rest: every one)"/></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-005 Every known gateway can be reached"><skipped message="not checked at us-2, which did not answer (the rest: every one)"/></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-006 Another region is known"><system-out>2 other regions</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-007 Seeds respond"><skipped message="not checked at us-2, which did not answer (the rest: 5 seeds)"/></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-008 Every region has seeds"><skipped message="not checked at us-2, which did not answer (the rest: 3 regions)"/></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-009 Gossip has run without a restart"><skipped message="not checked at us-2, which did not answer (the rest: none)"/></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-010 As many regions as expected"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-011 As many gateways as expected"><failure message="the fabric has 6 gateways, but --expect-gateways is 7" type="problem">the fabric has 6 gateways, but --expect-gateways is 7&#10;  -&gt; antiphon gateways&#10;docs/checks.md#memb-011</failure></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-012 Every region has two gateways"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-013 Every region has a gateway that can publish"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-014 All gateways know the same gateways"><skipped message="not checked at us-2, which did not answer (the rest: 5 gateways agree)"/></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-015 Adverts are current everywhere"><skipped message="not checked at us-2, which did not answer (the rest: at 5 gateways)"/></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-016 Every gateway responds"><system-out>warning: us-2 did not answer this command: no answer within 5s&#10;  -&gt; run antiphon status on that gateway&#10;docs/checks.md#memb-016</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-017 Every region in [spokes] acts as a site"><skipped message="no site has answered"/></testcase>
  </testsuite>
  <testsuite name="links" tests="15" failures="1" errors="0" skipped="14">
    <testcase classname="antiphon.check.links" name="LINK-001 Every link is up"><failure message="the link from eu-1 to us-2 has been down for 1d: data connection: TLS handshake: peer closed the connection without goodbye" type="problem">the link from eu-1 to us-2 has been down for 1d: data connection: TLS handshake: peer closed the connection without goodbye&#10;  -&gt; antiphon links shows the reason in NOTES&#10;docs/checks.md#link-001</failure></testcase>
    <testcase classname="antiphon.check.links" name="LINK-002 Links open promptly"><skipped message="not checked at us-2, which did not answer (the rest: none is opening)"/></testcase>
    <testcase classname="antiphon.check.links" name="LINK-003 Both gateways of every link advertise it"><skipped message="not checked at us-2, which did not answer (the rest: 15 links, from both sides)"/></testcase>
    <testcase classname="antiphon.check.links" name="LINK-004 No link flaps"><skipped message="not checked at us-2, which did not answer (the rest: none)"/></testcase>
    <testcase classname="antiphon.check.links" name="LINK-005 Gateways follow the link protocol"><skipped message="not checked at us-2, which did not answer (the rest: all do)"/></testcase>
    <testcase classname="antiphon.check.links" name="LINK-006 Gateways are reachable at their advertised addresses"><skipped message="not checked at us-2, which did not answer (the rest: every one)"/></testcase>
    <testcase classname="antiphon.check.links" name="LINK-007 Each connection reaches the right gateway"><skipped message="not checked at us-2, which did not answer (the rest: every one)"/></testcase>
    <testcase classname="antiphon.check.links" name="LINK-008 Every known gateway has a link"><skipped message="not checked at us-2, which did not answer (the rest: every one)"/></testcase>
    <testcase classname="antiphon.check.links" name="LINK-009 Gateways keep up with incoming messages"><skipped message="not checked at us-2, which did not answer (the rest: all do)"/></testcase>
    <testcase classname="antiphon.check.links" name="LINK-010 Gateways acknowledge what they receive"><skipped message="not checked at us-2, which did not answer (the rest: all do)"/></testcase>
    <testcase classname="antiphon.check.links" name="LINK-011 Control messages are sent promptly"><skipped message="not checked at us-2, which did not answer (the rest: none)"/></testcase>
    <testcase classname="antiphon.check.links" name="LINK-012 The network does not lose packets"><skipped message="not checked at us-2, which did not answer (the rest: none)"/></testcase>
    <testcase classname="antiphon.check.links" name="LINK-013 The network is not congested"><skipped message="not checked at us-2, which did not answer (the rest: none)"/></testcase>
    <testcase classname="antiphon.check.links" name="LINK-014 Large packets get through"><skipped message="not checked at us-2, which did not answer (the rest: none)"/></testcase>
    <testcase classname="antiphon.check.links" name="LINK-015 Every gateway advertises its own address"><skipped message="not checked at us-2, which did not answer (the rest: 5 gateways)"/></testcase>
  </testsuite>
  <testsuite name="routing" tests="7" failures="0" errors="0" skipped="6">
    <testcase classname="antiphon.check.routing" name="ROUTE-001 Every region can be reached"><skipped message="not checked at us-2, which did not answer (the rest: 3 regions)"/></testcase>
    <testcase classname="antiphon.check.routing" name="ROUTE-002 Every route has a backup"><skipped message="not checked at us-2, which did not answer (the rest: every one)"/></testcase>
    <testcase classname="antiphon.check.routing" name="ROUTE-003 Transit regions provide a second route"><skipped message="not checked at us-2, which did not answer (the rest: 3 pairs with another route)"/></testcase>
    <testcase classname="antiphon.check.routing" name="ROUTE-004 A region's gateways are linked with each other"><skipped message="not checked at us-2, which did not answer (the rest: all are)"/></testcase>
    <testcase classname="antiphon.check.routing" name="ROUTE-005 Regions that dial each other are linked directly"><skipped message="not checked at us-2, which did not answer (the rest: 3 pairs)"/></testcase>
    <testcase classname="antiphon.check.routing" name="ROUTE-006 Queues are far from their limit"><skipped message="not checked at us-2, which did not answer (the rest: 0 B wait)"/></testcase>
    <testcase classname="antiphon.check.routing" name="ROUTE-007 At least two regions export every collective"><system-out>1 collective</system-out></testcase>
  </testsuite>
  <testsuite name="broker" tests="31" failures="0" errors="0" skipped="19">
    <testcase classname="antiphon.check.broker" name="BROK-001 Every gateway is connected to its broker"><skipped message="not checked at us-2, which did not answer (the rest: 6 gateways)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-002 No broker connection was lost in the last ten minutes"><skipped message="not checked at us-2, which did not answer (the rest: 5 gateways)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-003 All brokers have the same payload limit"><skipped message="not checked at us-2, which did not answer (the rest: 1 MiB)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-004 The broker lets gateways subscribe to what they need"><skipped message="not checked at us-2, which did not answer (the rest: nothing was denied)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-005 The broker lets gateways publish what they need"><skipped message="not checked at us-2, which did not answer (the rest: nothing was denied)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-006 No gateway was a slow consumer in the last hour"><skipped message="not checked at us-2, which did not answer (the rest: none)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-007 Gateways keep up with their broker"><skipped message="not checked at us-2, which did not answer (the rest: 0% at most)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-008 Brokers confirm published messages"><skipped message="not checked at us-2, which did not answer (the rest: 0% at most)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-009 No two regions are joined by their brokers"><skipped message="not checked at us-2, which did not answer (the rest: none)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-010 Gateways of one region hear each other on the broker"><skipped message="not checked at us-2, which did not answer (the rest: all do)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-024 Gateways use their own region's broker"><skipped message="not checked at us-2, which did not answer (the rest: all do)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-040 No broker is still connected to a dead gateway"><skipped message="not checked at us-2, which did not answer (the rest: none)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-041 The servers of each cluster are connected"><skipped message="not checked at us-2, which did not answer (the rest: no split is known)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-042 No data centre has suddenly lost its nodes"><skipped message="not checked at us-2, which did not answer (the rest: no loss is known)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-043 A region's gateways have the same may_lose"><skipped message="not checked at us-2, which did not answer (the rest: 5 gateways)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-044 A region's gateways remember offline nodes equally long"><skipped message="not checked at us-2, which did not answer (the rest: 5 gateways)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-011 Monitoring endpoints respond"><system-out>3 servers</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-012 max_pending is 64 MB or more"><system-out>64 MiB</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-013 ping_interval is 30 s or less, where it can be set"><system-out>warning: ping_interval is 2m at server nats-ap of region ap, so a gateway that hangs is noticed late&#10;  -&gt; set ping_interval: &quot;5s&quot; in nats-server's configuration&#10;docs/checks.md#brok-013</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-014 No client was a slow consumer"><system-out>3 servers</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-015 No leaf nodes"><system-out>3 servers</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-016 No NATS gateways"><system-out>3 servers</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-017 Gateways have little backlog in their brokers"><system-out>3 servers</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-018 Servers have room for clients"><skipped message="not checked at us-2, which did not answer (the rest: 3 servers)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-019 Every server of a cluster is monitored"><system-out>3 servers</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-020 No identity is in two regions"><system-out>6 nodes</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-021 A region's monitored servers form one cluster"><system-out>3 servers</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-022 Node lists are complete and current"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-023 Servers use renewed certificates"><system-out>the first expires in 60 days</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-025 Service lookups put little load on brokers"><skipped message="not checked at us-2, which did not answer (the rest: at 5 gateways)"/></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-045 Discoveries can end with the last reply"><skipped message="not checked at us-2, which did not answer (the rest: nothing lasting delays them)"/></testcase>
  </testsuite>
  <testsuite name="policy" tests="26" failures="0" errors="0" skipped="24">
    <testcase classname="antiphon.check.policy" name="POLI-001 Every region exports a collective"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-002 A region's gateways export the same collectives"><skipped message="not checked at us-2, which did not answer (the rest: 3 regions)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-003 A region's gateways expect replies on the same subjects"><skipped message="not checked at us-2, which did not answer (the rest: 3 regions)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-004 A region's gateways agree about transit"><skipped message="not checked at us-2, which did not answer (the rest: 3 regions)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-005 Replies to --reply-to come back"><skipped message="not checked at us-2, which did not answer (the rest: none was refused recently)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-006 Entries of [export] reply_subjects have an effect"><skipped message="not checked at us-2, which did not answer (the rest: every entry)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-007 [federation] names lead to regions that exist"><skipped message="not checked at us-2, which did not answer (the rest: all do)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-008 A region's gateways have the same [federation] names"><skipped message="not checked at us-2, which did not answer (the rest: 3 regions)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-009 [link] peers and costs list only known regions"><skipped message="not checked at us-2, which did not answer (the rest: all do)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-010 [identity] names lists only known regions"><skipped message="not checked at us-2, which did not answer (the rest: all do)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-011 Any two regions may link"><skipped message="not checked at us-2, which did not answer (the rest: 3 regions)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-012 Policies reject only what they should"><skipped message="not checked at us-2, which did not answer (the rest: none)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-013 Policies refer only to known regions"><skipped message="not checked at us-2, which did not answer (the rest: all do)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-014 A region's gateways have the same policy"><skipped message="not checked at us-2, which did not answer (the rest: 3 regions)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-015 No operator has halted anything"><skipped message="not checked at us-2, which did not answer (the rest: nothing is halted)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-016 No policy denies everything"><skipped message="not checked at us-2, which did not answer (the rest: 3 regions)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-017 Regions export the collectives of their nodes"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-018 A region's gateways observe the same collectives"><skipped message="not checked at us-2, which did not answer (the rest: none is observed)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-019 Gateways forward the same collectives after a restart"><skipped message="not checked at us-2, which did not answer (the rest: 5 gateways)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-021 Every policy rule can match"><skipped message="not checked at us-2, which did not answer (the rest: 5 gateways)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-026 The newest policy is in force"><skipped message="not checked at us-2, which did not answer (the rest: 5 gateways)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-030 No policy comes from an empty file"><skipped message="not checked at us-2, which did not answer (the rest: 5 gateways)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-022 A region's gateways trust the same other regions"><skipped message="not checked at us-2, which did not answer (the rest: all do)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-023 A region's gateways exchange the same events"><skipped message="not checked at us-2, which did not answer (the rest: all do)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-024 [events.receive] lists only known regions"><skipped message="not checked at us-2, which did not answer (the rest: all do)"/></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-027 A region's gateways agree on separate_teams"><skipped message="not checked at us-2, which did not answer (the rest: all do)"/></testcase>
  </testsuite>
  <testsuite name="streams" tests="6" failures="0" errors="0" skipped="6">
    <testcase classname="antiphon.check.streams" name="STRM-001 Copies of buckets are up to date"><skipped message="not checked at us-2, which did not answer (the rest: no gateway reports a delay)"/></testcase>
    <testcase classname="antiphon.check.streams" name="STRM-002 Copies of buckets match the original"><skipped message="not checked at us-2, which did not answer (the rest: no gateway reports a difference)"/></testcase>
    <testcase classname="antiphon.check.streams" name="STRM-003 A bucket in several regions is copied"><skipped message="not checked at us-2, which did not answer (the rest: 0 buckets)"/></testcase>
    <testcase classname="antiphon.check.streams" name="STRM-004 No governor is in several regions"><skipped message="not checked at us-2, which did not answer (the rest: 0 governors)"/></testcase>
    <testcase classname="antiphon.check.streams" name="STRM-005 Copies of buckets have as many replicas as their home"><skipped message="not checked at us-2, which did not answer (the rest: no gateway reports fewer)"/></testcase>
    <testcase classname="antiphon.check.streams" name="STRM-006 Other teams read only the buckets that are meant for them"><skipped message="not checked at us-2, which did not answer (the rest: no region with separate_teams sends buckets without a rule)"/></testcase>
  </testsuite>
  <testsuite name="runtime" tests="17" failures="0" errors="0" skipped="17">
    <testcase classname="antiphon.check.runtime" name="RUNT-001 Gateways can open enough files"><skipped message="not checked at us-2, which did not answer (the rest: 60 open at most)"/></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-002 Gateways have memory left"><skipped message="not checked at us-2, which did not answer (the rest: 60 MiB at most)"/></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-003 No command was lost inside a gateway"><skipped message="not checked at us-2, which did not answer (the rest: none)"/></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-004 No message was dropped by a bug"><skipped message="not checked at us-2, which did not answer (the rest: none)"/></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-005 No message was lost between regions recently"><skipped message="not checked at us-2, which did not answer (the rest: none in five minutes)"/></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-006 Few messages are in doubt"><skipped message="not checked at us-2, which did not answer (the rest: 0 messages)"/></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-007 Clocks agree"><skipped message="not checked at us-2, which did not answer (the rest: 0ms at most)"/></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-008 No clock has jumped in the last hour"><skipped message="not checked at us-2, which did not answer (the rest: none)"/></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-009 Gateways respond quickly"><skipped message="not checked at us-2, which did not answer (the rest: 4.0ms at most)"/></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-010 Audit logs are complete"><skipped message="not checked at us-2, which did not answer"/></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-020 Changed files are applied"><skipped message="not checked at us-2, which did not answer (the rest: no gateway reports a changed file)"/></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-021 Halts are stored"><skipped message="not checked at us-2, which did not answer (the rest: no gateway reports an error)"/></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-030 Gateways agree on halts and the list of regions"><skipped message="not checked at us-2, which did not answer (the rest: 5 gateways)"/></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-040 [check] accept lists only known checks"><skipped message="not checked at us-2, which did not answer (the rest: 0 codes)"/></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-050 DNS responds in time"><skipped message="not checked at us-2, which did not answer (the rest: no gateway reports a slow look-up)"/></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-051 Logs are written"><skipped message="not checked at us-2, which did not answer (the rest: no gateway reports an error)"/></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-052 Disks respond"><skipped message="not checked at us-2, which did not answer (the rest: no gateway waits for a disk)"/></testcase>
  </testsuite>
  <testsuite name="versions" tests="6" failures="0" errors="0" skipped="4">
    <testcase classname="antiphon.check.versions" name="VERS-001 All gateways run the same release"><skipped message="not checked at us-2, which did not answer (the rest: 0.1.0)"/></testcase>
    <testcase classname="antiphon.check.versions" name="VERS-002 No gateway is more than one release behind"><skipped message="not checked at us-2, which did not answer (the rest: the newest is 0.1)"/></testcase>
    <testcase classname="antiphon.check.versions" name="VERS-003 This command matches the gateways' release"><system-out>0.1.0</system-out></testcase>
    <testcase classname="antiphon.check.versions" name="VERS-004 Brokers are nats-server 2.9 or later"><skipped message="not checked at us-2, which did not answer (the rest: 2.11.4)"/></testcase>
    <testcase classname="antiphon.check.versions" name="VERS-005 A region's servers run the same release"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.versions" name="VERS-006 Messages in transit are signed"><skipped message="not checked at us-2, which did not answer (the rest: none arrived unsigned)"/></testcase>
  </testsuite>
  <testsuite name="end to end" tests="9" failures="2" errors="0" skipped="5">
    <testcase classname="antiphon.check.end-to-end" name="E2E-001 Nodes in every other region reply to the tested clients"><failure message="none of the 2 nodes of region eu answered a ping from region ap" type="problem">none of the 2 nodes of region eu answered a ping from region ap&#10;  -&gt; run antiphon drops on the gateways of both regions, then check the nodes' logs for trust or clock errors&#10;docs/checks.md#e2e-001</failure></testcase>
    <testcase classname="antiphon.check.end-to-end" name="E2E-002 All known nodes reply to the tested clients"><skipped message="the nodes of a region did not answer at all: see E2E-001; no ping could test the nodes for ap -&gt; us (the rest: 4 answers)"/></testcase>
    <testcase classname="antiphon.check.end-to-end" name="E2E-003 Every pair of regions was tested with a real ping"><skipped message="only the route, but no node, was tested for eu -&gt; ap, eu -&gt; us: run antiphon check with a client in each region; nothing was tested for ap -&gt; us (no client in region ap) (the rest: 3 pairs)"/></testcase>
    <testcase classname="antiphon.check.end-to-end" name="E2E-004 Probes between gateways succeed"><failure message="a probe from region eu to region us failed: us-1 &lt;did&gt; not &quot;answer&quot;" type="problem">a probe from region eu to region us failed: us-1 &lt;did&gt; not &quot;answer&quot;&#10;  -&gt; antiphon trace us at a gateway of eu&#10;docs/checks.md#e2e-004</failure></testcase>
    <testcase classname="antiphon.check.end-to-end" name="E2E-005 No node replies twice"><skipped message="no ping could test the nodes for ap -&gt; us (the rest: none does)"/></testcase>
    <testcase classname="antiphon.check.end-to-end" name="E2E-006 Replies arrive well within the discovery timeout"><skipped message="no ping could test the nodes for ap -&gt; us (the rest: 90ms at most)"/></testcase>
    <testcase classname="antiphon.check.end-to-end" name="E2E-007 Discovery with a sliding window finds all regions"><skipped message="not checked at us-2, which did not answer (the rest: 90ms at most)"/></testcase>
    <testcase classname="antiphon.check.end-to-end" name="E2E-008 The client can send requests"><system-out>/etc/choria/client.conf</system-out></testcase>
    <testcase classname="antiphon.check.end-to-end" name="E2E-009 Every region has nodes in the client's collective"><system-out>mcollective</system-out></testcase>
  </testsuite>
</testsuites>
