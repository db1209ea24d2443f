<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="antiphon check" tests="123" failures="4" errors="0" skipped="1">
  <testsuite name="identity" tests="15" failures="0" errors="0" skipped="0">
    <testcase classname="antiphon.check.identity" name="IDENT-001 Certificates of gateways are renewed in time"><system-out>the first expires in 90 days</system-out></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-002 No certificate of a gateway is about to expire"><system-out>the first expires in 90 days</system-out></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-003 All gateways trust the same CAs"><system-out>1 CA everywhere</system-out></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-004 Every region accepts the callers of all regions"><system-out>1 CA everywhere</system-out></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-005 Trusted CAs are valid for another month"><system-out>none expires within a month</system-out></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-006 No link was refused within the last hour"><system-out>none</system-out></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-007 No signed statement was refused within the hour"><system-out>none</system-out></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-008 Gateway ids are unique"><system-out>5 ids</system-out></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-009 Certificates name their region in an alternative name"><system-out>no gateway uses the Common Name</system-out></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-010 All regions can verify the same callers"><system-out>1 CA everywhere, 1 issuer</system-out></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-011 Vault issues new certificates"><system-out>asked by 0 gateways</system-out></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-012 Renewed certificates are used"><system-out>none is left unused</system-out></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-013 Callers of other regions prove who they are"><system-out>none</system-out></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-014 Each region has its own CA, if CAs are bound to regions"><system-out>no CA is bound to several regions</system-out></testcase>
    <testcase classname="antiphon.check.identity" name="IDENT-017 Only the listed CAs prove callers"><system-out>no gateway trusts other CAs below a shared root</system-out></testcase>
  </testsuite>
  <testsuite name="membership" tests="16" failures="1" errors="0" skipped="0">
    <testcase classname="antiphon.check.membership" name="MEMB-001 Every gateway is active"><system-out>6 gateways</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-002 Active gateways take messages from their broker"><system-out>5 gateways</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-003 Every gateway in gossip has sent an advert"><system-out>all have</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-004 Gossip lists every gateway"><system-out>every one</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-005 Every known gateway can be reached"><system-out>every one</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-006 Another region is known"><system-out>2 other regions</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-007 Seeds answer"><system-out>5 seeds</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-008 Every region has seeds"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-009 Gossip has run without a restart"><system-out>none</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-010 As many regions as expected"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-011 As many gateways as expected"><failure message="6 gateways, 7 expected" type="problem">6 gateways, 7 expected&#10;  -&gt; antiphon gateways&#10;docs/checks.md#memb-011</failure></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-012 Every region has two gateways"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-013 Every region has a gateway that can publish"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-014 All gateways know the same gateways"><system-out>5 gateways agree</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-015 Adverts are current everywhere"><system-out>at 5 gateways</system-out></testcase>
    <testcase classname="antiphon.check.membership" name="MEMB-016 Every gateway answers"><system-out>warning: us-2: no answer within 5s&#10;  -&gt; run antiphon status on that gateway&#10;docs/checks.md#memb-016</system-out></testcase>
  </testsuite>
  <testsuite name="links" tests="14" failures="1" errors="0" skipped="0">
    <testcase classname="antiphon.check.links" name="LINK-001 Every link is up"><failure message="eu-1 - us-2 is down for 1d: data connection: TLS handshake: peer closed the connection without goodbye" type="problem">eu-1 - us-2 is down for 1d: data connection: TLS handshake: peer closed the connection without goodbye&#10;  -&gt; antiphon links shows the reason in NOTES&#10;docs/checks.md#link-001</failure></testcase>
    <testcase classname="antiphon.check.links" name="LINK-002 Links open at once"><system-out>none is opening</system-out></testcase>
    <testcase classname="antiphon.check.links" name="LINK-003 Both gateways of every link advertise it"><system-out>15 links, from both sides</system-out></testcase>
    <testcase classname="antiphon.check.links" name="LINK-004 No link flaps"><system-out>none</system-out></testcase>
    <testcase classname="antiphon.check.links" name="LINK-005 Gateways keep to the link protocol"><system-out>all do</system-out></testcase>
    <testcase classname="antiphon.check.links" name="LINK-006 Gateways can be reached where they advertise"><system-out>every one</system-out></testcase>
    <testcase classname="antiphon.check.links" name="LINK-007 The right gateway answers each dial"><system-out>every one</system-out></testcase>
    <testcase classname="antiphon.check.links" name="LINK-008 Every known gateway has a link"><system-out>every one</system-out></testcase>
    <testcase classname="antiphon.check.links" name="LINK-009 Gateways keep up with what is sent to them"><system-out>all do</system-out></testcase>
    <testcase classname="antiphon.check.links" name="LINK-010 Gateways acknowledge what they receive"><system-out>all do</system-out></testcase>
    <testcase classname="antiphon.check.links" name="LINK-011 Control messages do not wait"><system-out>none</system-out></testcase>
    <testcase classname="antiphon.check.links" name="LINK-012 No line loses packets"><system-out>none</system-out></testcase>
    <testcase classname="antiphon.check.links" name="LINK-013 No queue in the network is full"><system-out>none</system-out></testcase>
    <testcase classname="antiphon.check.links" name="LINK-014 Large packets pass"><system-out>none</system-out></testcase>
  </testsuite>
  <testsuite name="routing" tests="7" failures="0" errors="0" skipped="0">
    <testcase classname="antiphon.check.routing" name="ROUTE-001 Every region can be reached"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.routing" name="ROUTE-002 Every route has a backup"><system-out>every one</system-out></testcase>
    <testcase classname="antiphon.check.routing" name="ROUTE-003 No two regions depend on their direct links alone"><system-out>3 pairs with another route</system-out></testcase>
    <testcase classname="antiphon.check.routing" name="ROUTE-004 Gateways of one region are linked with each other"><system-out>all are</system-out></testcase>
    <testcase classname="antiphon.check.routing" name="ROUTE-005 Regions that dial each other are linked directly"><system-out>3 pairs</system-out></testcase>
    <testcase classname="antiphon.check.routing" name="ROUTE-006 Queues are far from their limit"><system-out>0 B wait</system-out></testcase>
    <testcase classname="antiphon.check.routing" name="ROUTE-007 At least two regions export every collective"><system-out>1 collective</system-out></testcase>
  </testsuite>
  <testsuite name="broker" tests="24" failures="0" errors="0" skipped="0">
    <testcase classname="antiphon.check.broker" name="BROK-001 Every gateway is connected to its broker"><system-out>6 gateways</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-002 No broker connection was lost in the last ten minutes"><system-out>5 gateways</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-003 All brokers take payloads of the same size"><system-out>1 MiB</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-004 The broker lets gateways subscribe to what they need"><system-out>nothing was denied</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-005 The broker lets gateways publish what they must"><system-out>nothing was denied</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-006 No gateway was cut off as a slow consumer within the hour"><system-out>none</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-007 Gateways keep up with their broker"><system-out>0% at most</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-008 Brokers confirm what is published"><system-out>0% at most</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-009 No two regions are joined by their brokers"><system-out>none</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-010 Gateways of one region hear each other on the broker"><system-out>all do</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-024 Gateways use the broker of their own region"><system-out>all do</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-011 Monitoring ports of brokers answer"><system-out>3 servers</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-012 max_pending is 64 MB or more"><system-out>64 MiB</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-013 ping_interval is 30 s or less"><system-out>warning: 2m at nats-ap of region ap&#10;  -&gt; set ping_interval: &quot;5s&quot; in nats-server's configuration&#10;docs/checks.md#brok-013</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-014 No client was a slow consumer"><system-out>3 servers</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-015 No leaf nodes"><system-out>3 servers</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-016 No NATS gateways"><system-out>3 servers</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-017 Little data waits in brokers for gateways"><system-out>3 servers</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-018 Servers have room for clients"><system-out>3 servers</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-019 Every server of a cluster is monitored"><system-out>3 servers</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-020 No identity is in two regions"><system-out>6 nodes</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-021 The gateways of a region use the cluster that is monitored"><system-out>3 servers</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-022 The lists of nodes are complete and current"><system-out>3 readers</system-out></testcase>
    <testcase classname="antiphon.check.broker" name="BROK-023 Servers use renewed certificates"><system-out>the first expires in 60 days</system-out></testcase>
  </testsuite>
  <testsuite name="policy" tests="23" failures="0" errors="0" skipped="0">
    <testcase classname="antiphon.check.policy" name="POLI-001 Every region exports a collective"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-002 Gateways of one region export the same"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-003 Gateways of one region expect replies on the same subjects"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-004 Gateways of one region agree about transit"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-005 Replies to --reply-to come back"><system-out>none was refused recently</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-006 Entries of [export] reply_subjects have an effect"><system-out>every entry</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-007 [federation] names lead to regions that exist"><system-out>all do</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-008 [federation] names mean the same at every gateway of a region"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-009 [link] peers and costs name regions that exist"><system-out>all do</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-010 [identity] names names regions that exist"><system-out>all do</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-011 Some gateway dials between any two regions"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-012 No message was refused by policy recently"><system-out>none</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-013 Policies name regions that exist"><system-out>all do</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-014 Gateways of one region hold the same policy"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-015 No operator has halted anything"><system-out>nothing is halted</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-016 No policy denies everything"><system-out>3 regions</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-017 Regions export the collectives of their nodes"><system-out>6 nodes</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-018 Gateways of one region observe the same collectives"><system-out>none is observed</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-019 Gateways forward the same collectives after a restart"><system-out>5 gateways</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-021 Every rule of a policy can match"><system-out>5 gateways</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-022 Gateways of one region trust the same other regions"><system-out>all do</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-023 Gateways of one region exchange the same events"><system-out>all do</system-out></testcase>
    <testcase classname="antiphon.check.policy" name="POLI-024 [events.receive] names regions that exist"><system-out>all do</system-out></testcase>
  </testsuite>
  <testsuite name="runtime" tests="10" failures="0" errors="0" skipped="0">
    <testcase classname="antiphon.check.runtime" name="RUNT-001 Gateways may open enough files"><system-out>60 open at most</system-out></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-002 Gateways have memory left"><system-out>60 MiB at most</system-out></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-003 No command was lost inside a gateway"><system-out>none</system-out></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-004 No message was dropped by a bug"><system-out>none</system-out></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-005 No message was lost between regions recently"><system-out>none in five minutes</system-out></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-006 Few messages are in doubt"><system-out>0 since the start</system-out></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-007 Clocks agree"><system-out>0ms at most</system-out></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-008 No clock has jumped within the hour"><system-out>none</system-out></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-009 Gateways answer quickly"><system-out>4.0ms at most</system-out></testcase>
    <testcase classname="antiphon.check.runtime" name="RUNT-010 Audit logs are complete"><system-out>kept in 0 regions</system-out></testcase>
  </testsuite>
  <testsuite name="versions" tests="5" failures="0" errors="0" skipped="0">
    <testcase classname="antiphon.check.versions" name="VERS-001 All gateways run one release"><system-out>0.1.0</system-out></testcase>
    <testcase classname="antiphon.check.versions" name="VERS-002 No gateway is more than one release behind"><system-out>the newest is 0.1</system-out></testcase>
    <testcase classname="antiphon.check.versions" name="VERS-003 This command and the gateways have one release"><system-out>0.1.0</system-out></testcase>
    <testcase classname="antiphon.check.versions" name="VERS-004 Brokers are nats-server 2.9 or later"><system-out>2.11.4</system-out></testcase>
    <testcase classname="antiphon.check.versions" name="VERS-005 The servers of a region run one release"><system-out>3 regions</system-out></testcase>
  </testsuite>
  <testsuite name="end to end" tests="9" failures="2" errors="0" skipped="1">
    <testcase classname="antiphon.check.end-to-end" name="E2E-001 Nodes of every region answer clients of every region"><failure message="ap -&gt; eu: none of 2 nodes answered" type="problem">ap -&gt; eu: none of 2 nodes answered&#10;  -&gt; run antiphon drops at the gateways of both regions, then look at the nodes' logs (trust, clock)&#10;docs/checks.md#e2e-001</failure></testcase>
    <testcase classname="antiphon.check.end-to-end" name="E2E-002 All known nodes answer"><system-out>4 answers</system-out></testcase>
    <testcase classname="antiphon.check.end-to-end" name="E2E-003 Every pair of regions was tested by a real ping"><skipped message="3 pairs by a ping; by a probe between gateways: eu -&gt; ap, eu -&gt; us; not at all (no client in region ap): ap -&gt; us"/></testcase>
    <testcase classname="antiphon.check.end-to-end" name="E2E-004 Probes between gateways are answered"><failure message="eu -&gt; us: us-1 &lt;did&gt; not &quot;answer&quot;" type="problem">eu -&gt; us: us-1 &lt;did&gt; not &quot;answer&quot;&#10;  -&gt; antiphon trace us at a gateway of eu&#10;docs/checks.md#e2e-004</failure></testcase>
    <testcase classname="antiphon.check.end-to-end" name="E2E-005 No node answers twice"><system-out>none does</system-out></testcase>
    <testcase classname="antiphon.check.end-to-end" name="E2E-006 Answers arrive well within the discovery timeout"><system-out>90ms at most</system-out></testcase>
    <testcase classname="antiphon.check.end-to-end" name="E2E-007 Discovery with a sliding window finds all regions"><system-out>90ms at most</system-out></testcase>
    <testcase classname="antiphon.check.end-to-end" name="E2E-008 The client can send requests"><system-out>/etc/choria/client.conf</system-out></testcase>
    <testcase classname="antiphon.check.end-to-end" name="E2E-009 Every region has nodes in the client's collective"><system-out>mcollective</system-out></testcase>
  </testsuite>
</testsuites>
