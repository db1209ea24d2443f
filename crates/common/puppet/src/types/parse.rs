//! The parser that turns tokens into types, like Puppet's `TypeParser`.

use std::collections::VecDeque;

use super::pattern::Pattern;
use super::token::{Token, tokens};
use super::{Member, Range, Type};

/// The limit for types nested in each other. Deeper ones are rejected, because each level needs
/// room on the stack.
const DEPTH_MAX: usize = 32;

/// An argument between the brackets of a type.
#[derive(Clone, Debug)]
enum Argument {
    Type(Type),
    Text(String),
    /// `true` or `false` without quotes.
    Flag(bool),
    Integer(i64),
    Float(f64),
    Pattern(Pattern),
    Struct(Vec<Member>),
    /// `default`: no bound.
    Default,
}

struct Parser {
    tokens: VecDeque<Token>,
    depth: usize,
}

/// Parses a type.
pub(super) fn parse(text: &str) -> Result<Type, String> {
    let mut parser = Parser { tokens: tokens(text)?.into(), depth: 0 };
    let parsed = match parser.tokens.pop_front() {
        Some(Token::Type(name)) => parser.of_name(&name)?,
        Some(_) | None => return Err("it must begin with the name of a type".to_owned()),
    };
    match parser.tokens.front() {
        None => Ok(parsed),
        Some(_) => Err("unexpected text after its end".to_owned()),
    }
}

impl Parser {
    /// Parses the rest of a type after its name.
    fn of_name(&mut self, name: &str) -> Result<Type, String> {
        let arguments = match self.tokens.front() {
            Some(Token::Mark('[')) => self.arguments()?,
            Some(_) | None => Vec::new(),
        };
        let full = name.trim_start_matches(':');
        of_arguments(full, arguments).ok_or_else(|| format!("invalid arguments for {full}"))
    }

    fn deeper(&mut self) -> Result<(), String> {
        self.depth += 1;
        match self.depth > DEPTH_MAX {
            true => Err(format!("more than {DEPTH_MAX} nested types")),
            false => Ok(()),
        }
    }

    fn arguments(&mut self) -> Result<Vec<Argument>, String> {
        self.deeper()?;
        self.expect(&Token::Mark('['))?;
        let mut arguments = Vec::new();
        while self.tokens.front() != Some(&Token::Mark(']')) {
            arguments.push(self.argument()?);
            let Some(Token::Mark(',')) = self.tokens.front() else { break };
            self.tokens.pop_front();
        }
        self.expect(&Token::Mark(']'))?;
        self.depth -= 1;
        Ok(arguments)
    }

    fn argument(&mut self) -> Result<Argument, String> {
        match self.tokens.pop_front() {
            Some(Token::Type(name)) => self.of_name(&name).map(Argument::Type),
            Some(Token::Text(text)) => Ok(Argument::Text(text)),
            Some(Token::Word(word)) => Ok(match word.as_str() {
                "default" => Argument::Default,
                "true" => Argument::Flag(true),
                "false" => Argument::Flag(false),
                _ => Argument::Text(word),
            }),
            Some(Token::Integer(number)) => Ok(Argument::Integer(number)),
            Some(Token::Float(number)) => Ok(Argument::Float(number)),
            Some(Token::Expression(text)) => Ok(Argument::Pattern(Pattern::new(&text))),
            Some(Token::Mark('{')) => self.members().map(Argument::Struct),
            Some(Token::Mark(mark)) => Err(format!("expected a value, found {mark}")),
            Some(Token::Arrow) => Err("expected a value, found =>".to_owned()),
            None => Err("unexpected end".to_owned()),
        }
    }

    /// Parses `{ name => Type, Optional['name'] => Type }` after the opening brace.
    fn members(&mut self) -> Result<Vec<Member>, String> {
        self.deeper()?;
        let mut members = Vec::new();
        while self.tokens.front() != Some(&Token::Mark('}')) {
            let (name, optional) = named(self.argument()?).ok_or("a member has no name")?;
            self.expect(&Token::Arrow)?;
            let Argument::Type(kind) = self.argument()? else {
                return Err(format!("{name} has no type"));
            };
            let optional = optional.unwrap_or_else(|| kind.takes_nothing());
            members.push(Member { name, optional, kind });
            let Some(Token::Mark(',')) = self.tokens.front() else { break };
            self.tokens.pop_front();
        }
        self.expect(&Token::Mark('}'))?;
        self.depth -= 1;
        Ok(members)
    }

    fn expect(&mut self, wanted: &Token) -> Result<(), String> {
        if self.tokens.pop_front().as_ref() == Some(wanted) {
            return Ok(());
        }
        let wanted =
            if let Token::Mark(mark) = wanted { mark.to_string() } else { "=>".to_owned() };
        Err(format!("{wanted} is missing"))
    }
}

/// Returns the type of this name with these arguments, or `None` if it does not accept them.
fn of_arguments(name: &str, arguments: Vec<Argument>) -> Option<Type> {
    let kind = match name {
        "Any" | "Data" | "RichData" | "Optional" | "Sensitive" if arguments.is_empty() => Type::Any,
        "NotUndef" if arguments.is_empty() => Type::NotUndef(Box::new(Type::Any)),
        "Optional" => Type::Variant(vec![Type::Undef, single_type(arguments)?]),
        "NotUndef" => Type::NotUndef(Box::new(single_type(arguments)?)),
        "Sensitive" => single_type(arguments)?,
        "Undef" => Type::Undef,
        "Scalar" | "ScalarData" => Type::Variant(vec![
            Type::String(Range::ANY),
            Type::Float(Range::ANY),
            Type::Boolean(None),
        ]),
        "Boolean" => match arguments.as_slice() {
            [] => Type::Boolean(None),
            [Argument::Flag(flag)] => Type::Boolean(Some(*flag)),
            _ => return None,
        },
        "String" => match arguments.as_slice() {
            [Argument::Text(text)] => literal(text),
            _ => Type::String(whole(&arguments)?),
        },
        "Integer" => Type::Integer(whole(&arguments)?),
        "Float" | "Numeric" => Type::Float(bounds(&arguments)?),
        "Enum" => choice(arguments)?,
        "Pattern" => Type::Pattern(patterns(arguments)?),
        "Variant" => Type::Variant(arguments.into_iter().map(kind_of).collect::<Option<_>>()?),
        "Array" => {
            let (kinds, size) = with_size(arguments)?;
            let kind = kinds.into_iter().next().unwrap_or(Type::Any);
            Type::Array(Box::new(kind), size)
        }
        "Tuple" => {
            let sized = matches!(arguments.last(), Some(Argument::Integer(_) | Argument::Default));
            let (kinds, size) = with_size(arguments)?;
            let count = i64::try_from(kinds.len()).ok();
            let size = if sized { size } else { Range { min: count, max: count } };
            Type::Tuple(kinds, size)
        }
        "Hash" => {
            let (kinds, size) = with_size(arguments)?;
            let mut kinds = kinds.into_iter();
            let key = kinds.next().unwrap_or(Type::Any);
            Type::Hash(Box::new(key), Box::new(kinds.next().unwrap_or(Type::Any)), size)
        }
        "Collection" => {
            let size = whole(&arguments)?;
            let any = || Box::new(Type::Any);
            Type::Variant(vec![Type::Array(any(), size), Type::Hash(any(), any(), size)])
        }
        "Struct" => match <[Argument; 1]>::try_from(arguments) {
            Ok([Argument::Struct(members)]) => Type::Struct(members),
            Ok(_) | Err(_) => return None,
        },
        other => Type::Unknown(other.to_owned()),
    };
    Some(kind)
}

/// Returns the type whose only value is this text.
fn literal(text: &str) -> Type {
    Type::Enum { texts: vec![text.to_owned()], ignore_case: false }
}

/// Returns the name of a struct's member, and whether its key makes it optional: `Optional[a]`
/// does, `NotUndef[a]` does not, and `a` leaves it open.
fn named(key: Argument) -> Option<(String, Option<bool>)> {
    let text =
        |kind: &Type| if let Type::Enum { texts, .. } = kind { Some(texts.concat()) } else { None };
    if let Argument::Text(name) = key {
        return Some((name, None));
    }
    let Argument::Type(kind) = key else { return None };
    if let Type::NotUndef(kind) = &kind {
        return Some((text(kind)?, Some(false)));
    }
    let Type::Variant(kinds) = kind else { return None };
    let [Type::Undef, kind] = kinds.as_slice() else { return None };
    Some((text(kind)?, Some(true)))
}

fn kind_of(argument: Argument) -> Option<Type> {
    if let Argument::Text(text) = &argument {
        return Some(literal(text));
    }
    if let Argument::Type(kind) = argument { Some(kind) } else { None }
}

fn single_type(arguments: Vec<Argument>) -> Option<Type> {
    let [argument] = <[Argument; 1]>::try_from(arguments).ok()?;
    kind_of(argument)
}

/// Parses `[min, max]`. Either bound may be `default` or missing.
fn whole(arguments: &[Argument]) -> Option<Range<i64>> {
    let bound = |argument: Option<&Argument>| match argument {
        None | Some(Argument::Default) => Some(None),
        Some(Argument::Integer(number)) => Some(Some(*number)),
        Some(_) => None,
    };
    let range = Range { min: bound(arguments.first())?, max: bound(arguments.get(1))? };
    (arguments.len() <= 2).then_some(range)
}

fn bounds(arguments: &[Argument]) -> Option<Range<f64>> {
    let bound = |argument: Option<&Argument>| match argument {
        None | Some(Argument::Default) => Some(None),
        #[expect(clippy::cast_precision_loss, reason = "a bound beyond 2^53 may be off by one")]
        Some(Argument::Integer(number)) => Some(Some(*number as f64)),
        Some(Argument::Float(number)) => Some(Some(*number)),
        Some(_) => None,
    };
    let range = Range { min: bound(arguments.first())?, max: bound(arguments.get(1))? };
    (arguments.len() <= 2).then_some(range)
}

/// Parses the arguments of an `Enum`. `Enum[a, b, true]` ignores the case, while `Enum[true,
/// false]` holds two strings.
fn choice(mut arguments: Vec<Argument>) -> Option<Type> {
    let flags = arguments.iter().filter(|argument| matches!(argument, Argument::Flag(_))).count();
    let ignore_case = match arguments.last() {
        Some(Argument::Flag(flag)) if flags == 1 && arguments.len() > 1 => Some(*flag),
        Some(_) | None => None,
    };
    if ignore_case.is_some() {
        arguments.pop();
    }
    let text = |argument| {
        if let Argument::Flag(flag) = argument {
            return Some(flag.to_string());
        }
        if let Argument::Text(text) = argument { Some(text) } else { None }
    };
    let texts = arguments.into_iter().map(text).collect::<Option<_>>()?;
    Some(Type::Enum { texts, ignore_case: ignore_case.unwrap_or(false) })
}

fn patterns(arguments: Vec<Argument>) -> Option<Vec<Pattern>> {
    let pattern = |argument| {
        if let Argument::Text(text) = &argument {
            return Some(Pattern::new(text));
        }
        if let Argument::Pattern(pattern) = argument { Some(pattern) } else { None }
    };
    arguments.into_iter().map(pattern).collect()
}

/// Splits arguments into types and the range of the size, which may follow them.
fn with_size(mut arguments: Vec<Argument>) -> Option<(Vec<Type>, Range<i64>)> {
    let is_size =
        |argument: &Argument| matches!(argument, Argument::Integer(_) | Argument::Default);
    let at = arguments.iter().position(is_size).unwrap_or(arguments.len());
    let size = whole(&arguments.split_off(at))?;
    Some((arguments.into_iter().map(kind_of).collect::<Option<_>>()?, size))
}
