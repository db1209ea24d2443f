# @summary The policy of a region, with the keys of `policy.toml`.
type Antiphon::Policy = Struct[{
  Optional['default']    => Struct[{
    Optional[export]  => Antiphon::Effect,
    Optional[accept]  => Antiphon::Effect,
    Optional[transit] => Antiphon::Effect,
  }],
  Optional[export]       => Array[Antiphon::Rule],
  Optional[accept]       => Array[Antiphon::Rule],
  Optional[transit]      => Array[Antiphon::Rule],
  Optional[limits]       => Struct[{
    Optional[caller]  => Antiphon::Rate,
    Optional[region]  => Antiphon::Rate,
    Optional[regions] => Hash[Antiphon::Name, Antiphon::Rate],
    Optional[answers] => Antiphon::Rate,
    Optional[events]  => Antiphon::Rate,
  }],
  Optional[follow_halts] => Variant[Enum['any', 'none'], Array[Antiphon::Name]],
  Optional[halts]        => Enum['shared', 'separate'],
  Optional[carriers]     => Variant[Enum['all'], Array[Antiphon::Name]],
  Optional[shut_out]     => Array[Antiphon::Name],
  Optional[nodes]        => Hash[Antiphon::Name, Array[String[1]]],
}]
