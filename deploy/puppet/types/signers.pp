# @summary Operators who may sign the list of regions: their public keys, how many must sign, and for which regions.
type Antiphon::Signers = Struct[{
  keys               => Array[Pattern[/\A\h{64}\z/], 1],
  Optional[required] => Integer[1],
  Optional[regions]  => Array[Antiphon::Name, 1],
}]
