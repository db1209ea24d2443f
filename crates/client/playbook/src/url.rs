//! Placeholders in the URL of a webhook.
//!
//! In the query, a value is encoded whole, so that `R&D#12` stays one value. Before the `?`, a placeholder may
//! stand for a host, a path or the whole address, so `/`, `?` and `%` keep their meaning there.

use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::template::{Piece, Values, as_text, valid_pieces};

/// The characters that are encoded in a query. The asterisks of a masked secret stay readable.
const IN_QUERY: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'*');
/// The characters that would end a path, or make the URL invalid.
const IN_PATH: &AsciiSet =
    &CONTROLS.add(b' ').add(b'"').add(b'#').add(b'<').add(b'>').add(b'`').add(b'\\');

/// Replaces the placeholders in a URL.
pub(crate) fn expand_url(written: &str, values: &Values) -> String {
    let mut url = String::new();
    for piece in valid_pieces(written) {
        match piece {
            Piece::Text(text) => url.push_str(text),
            Piece::Name(name) => {
                let value = values.get(name).map(as_text).unwrap_or_default();
                if url.is_empty() {
                    url = value;
                } else {
                    let encoded = if url.contains('?') { IN_QUERY } else { IN_PATH };
                    url.extend(utf8_percent_encode(&value, encoded));
                }
            }
        }
    }
    url
}

/// Returns the forms that a text may have in the URL of a webhook.
pub fn url_forms(text: &str) -> [String; 2] {
    [IN_QUERY, IN_PATH].map(|encoded| utf8_percent_encode(text, encoded).to_string())
}
