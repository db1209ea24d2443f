//! Checks the syntax of expressions.
//!
//! Nodes use a grammar with operator precedence (expr-lang `parser`). To decide whether a text
//! is a valid expression, it is sufficient to check that operands and operators alternate and
//! that all brackets are closed. The check is not recursive, so deeply nested expressions
//! cannot overflow the stack.

use super::token::{Lexeme, Token};

/// The variables that nodes define (go-choria `filter/compound`).
const VARIABLES: [&str; 7] = ["agents", "classes", "facts", "$env", "true", "false", "nil"];

/// An open bracket.
struct Open {
    sign: &'static str,
    /// True if the bracket may close when it is empty, or directly after a separator.
    may_be_empty: bool,
    /// True if commas separate the content.
    is_list: bool,
    /// The number of `?` in the bracket whose `:` is still missing.
    questions: usize,
}

/// The kind of token that may come next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Turn {
    /// A value, or an operator before a value.
    Operand,
    /// An operator between two values, or the end.
    Operator,
    /// The name of a member.
    Member,
}

/// Checks the tokens of an expression. `end` is the length of the text.
pub(super) fn check(lexemes: &[Lexeme<'_>], end: usize) -> Result<(), (usize, String)> {
    let is_simple = lexemes.iter().all(|lexeme| !matches!(lexeme.token, Token::Word("let" | "if")));
    let mut reader = Reader { open: vec![top()], turn: Turn::Operand, is_simple };
    for (index, lexeme) in lexemes.iter().enumerate() {
        let before = index.checked_sub(1).and_then(|index| lexemes.get(index));
        let after = lexemes.get(index + 1);
        reader
            .take(
                before.map(|previous| &previous.token),
                &lexeme.token,
                after.map(|next| &next.token),
            )
            .map_err(|why| (lexeme.at.start, why))?;
    }
    match (reader.open.len(), reader.turn) {
        (1, Turn::Operator) if reader.innermost().questions == 0 => Ok(()),
        (1, _) => Err((end, "the expression is incomplete".to_owned())),
        (_, _) => {
            let open = reader.open.last().map_or("", |open| open.sign);
            Err((end, format!("a {open} is not closed")))
        }
    }
}

fn top() -> Open {
    Open { sign: "", may_be_empty: false, is_list: false, questions: 0 }
}

struct Reader {
    open: Vec<Open>,
    turn: Turn,
    /// True if the expression has neither `let` nor `if`. Otherwise only the brackets are checked.
    is_simple: bool,
}

impl Reader {
    fn take(
        &mut self,
        before: Option<&Token<'_>>,
        token: &Token<'_>,
        after: Option<&Token<'_>>,
    ) -> Result<(), String> {
        if let Token::Sign(sign @ (")" | "]" | "}")) = token {
            return self.close(sign, before);
        }
        if let Token::Sign(sign @ ("(" | "[" | "{")) = token {
            return self.open(sign, before);
        }
        if !self.is_simple {
            self.turn = Turn::Operator;
            return Ok(());
        }
        match self.turn {
            Turn::Operand => self.operand(before, token, after),
            Turn::Operator => self.operator(token, after),
            Turn::Member => match token {
                // Any word is valid as the name of a member.
                Token::Name(_) | Token::Word(_) => {
                    self.turn = Turn::Operator;
                    Ok(())
                }
                Token::Text(_) | Token::Number | Token::Sign(_) => Err(unexpected(token)),
            },
        }
    }

    fn operand(
        &mut self,
        before: Option<&Token<'_>>,
        token: &Token<'_>,
        after: Option<&Token<'_>>,
    ) -> Result<(), String> {
        match token {
            Token::Sign("!" | "-" | "+" | "::") | Token::Word("not") => Ok(()),
            // `a ?: b`
            Token::Sign(":") if before == Some(&Token::Sign("?")) => {
                self.innermost().questions -= 1;
                Ok(())
            }
            // `[:2]`
            Token::Sign(":") if self.innermost().sign == "[" => {
                self.innermost().may_be_empty = true;
                Ok(())
            }
            // A member of the element that a predicate examines.
            Token::Sign(".") if self.open.len() > 1 => {
                self.turn = Turn::Member;
                Ok(())
            }
            Token::Name(name) => {
                self.turn = Turn::Operator;
                let is_key = after == Some(&Token::Sign(":")) && self.innermost().sign == "{";
                let is_call = after == Some(&Token::Sign("("));
                match is_key || is_call || name.starts_with('#') || VARIABLES.contains(name) {
                    true => Ok(()),
                    false if after == Some(&Token::Sign("=")) => Err(unexpected(&Token::Sign("="))),
                    false => Err(format!(
                        "unknown name {name}; for a class, an agent or a fact, write with(\"{name}\")"
                    )),
                }
            }
            Token::Text(_) | Token::Number => {
                self.turn = Turn::Operator;
                Ok(())
            }
            Token::Sign(_) | Token::Word(_) => Err(unexpected(token)),
        }
    }

    fn operator(&mut self, token: &Token<'_>, after: Option<&Token<'_>>) -> Result<(), String> {
        match token {
            Token::Sign("." | "?.") => {
                let is_index = *token == Token::Sign("?.") && after == Some(&Token::Sign("["));
                self.turn = if is_index { Turn::Operator } else { Turn::Member };
                return Ok(());
            }
            Token::Word("not") => {
                return match after {
                    Some(Token::Word(
                        "in" | "matches" | "contains" | "startsWith" | "endsWith",
                    )) => Ok(()),
                    _ => Err(unexpected(token)),
                };
            }
            Token::Sign("?") => self.innermost().questions += 1,
            Token::Sign(":") => {
                let open = self.innermost();
                match open.sign {
                    _ if open.questions > 0 => open.questions -= 1,
                    "[" => open.may_be_empty = true,
                    "{" => {}
                    _ => return Err(unexpected(token)),
                }
            }
            Token::Sign(",") if self.innermost().is_list => self.innermost().may_be_empty = true,
            Token::Sign(";") => self.innermost().may_be_empty = true,
            Token::Sign(
                "&&" | "||" | "==" | "!=" | "<" | ">" | "<=" | ">=" | "+" | "-" | "*" | "/" | "%"
                | "**" | "^" | ".." | "??" | "|",
            )
            | Token::Word(
                "and" | "or" | "in" | "matches" | "contains" | "startsWith" | "endsWith",
            ) => {}
            Token::Text(_) | Token::Number | Token::Name(_) | Token::Sign(_) | Token::Word(_) => {
                return Err(unexpected(token));
            }
        }
        self.turn = Turn::Operand;
        Ok(())
    }

    fn open(&mut self, sign: &str, before: Option<&Token<'_>>) -> Result<(), String> {
        let is_call =
            matches!(before, Some(Token::Name(_) | Token::Word(_))) && self.turn == Turn::Operator;
        let (sign, may_be_empty) = match (self.turn, sign) {
            (Turn::Operand, "(") => ("(", false),
            (Turn::Operand, "[") => ("[", true),
            (_, "{") if self.turn == Turn::Operand || !self.is_simple => ("{", true),
            (Turn::Operator, "(") if is_call || !self.is_simple => ("(", true),
            (Turn::Operator, "[") => ("[", false),
            _ => return Err(format!("unexpected {sign}")),
        };
        self.open.push(Open { sign, may_be_empty, is_list: may_be_empty, questions: 0 });
        self.turn = Turn::Operand;
        Ok(())
    }

    fn close(&mut self, sign: &str, before: Option<&Token<'_>>) -> Result<(), String> {
        let turn = self.turn;
        let open = self.innermost();
        let pair = matches!((open.sign, sign), ("(", ")") | ("[", "]") | ("{", "}"));
        let is_empty = matches!(before, Some(Token::Sign("(" | "[" | "{" | "," | ";" | ":")));
        let is_complete = turn == Turn::Operator && open.questions == 0;
        let may_close = is_complete || is_empty && open.may_be_empty;
        if !pair || self.is_simple && !may_close {
            return Err(format!("unexpected {sign}"));
        }
        self.open.pop();
        self.turn = Turn::Operator;
        Ok(())
    }

    fn innermost(&mut self) -> &mut Open {
        if self.open.is_empty() {
            self.open.push(top());
        }
        self.open.last_mut().expect("there is one")
    }
}

fn unexpected(token: &Token<'_>) -> String {
    match token {
        Token::Sign("=") => "unexpected =; for a fact, write with(\"country=uk\")".to_owned(),
        Token::Sign(text) | Token::Name(text) | Token::Word(text) => {
            format!("unexpected {text}")
        }
        Token::Text(text) => format!("unexpected {text:?}"),
        Token::Number => "unexpected number".to_owned(),
    }
}
