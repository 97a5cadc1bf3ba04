/// A parsed form with its source range.
///
/// Comments are not nodes. The formatter takes them from the text between nodes.
package struct SyntaxNode: Sendable {
    package indirect enum Kind: Sendable {
        case `nil`
        case boolean(Bool)
        case integer(Int64)
        /// An integer that exceeds 64 bits, as an optional minus sign and digits without leading zeros.
        case longInteger(String)
        case float(Double)
        /// A string, with its escape sequences decoded.
        case string(String)
        /// The raw text between `#"` and `"`, with `\"` turned into `"`.
        case regex(String)
        /// A keyword, without the colon.
        case keyword(String)
        case symbol(String)
        /// `( … )`
        case list([SyntaxNode])
        /// `[ … ]`
        case vector([SyntaxNode])
        /// `{ … }`, as an even number of alternating keys and values.
        case map([SyntaxNode])
        /// `'form`
        case quote(SyntaxNode)
    }

    package let kind: Kind
    package let range: SourceRange

    package init(_ kind: Kind, range: SourceRange) {
        self.kind = kind
        self.range = range
    }
}
