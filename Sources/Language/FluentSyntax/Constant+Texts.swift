/// Textual descriptions of constants, for error messages and options.
extension Constant {
    /// The name of the value's type in error messages.
    package var typeName: String {
        switch self {
        case .nil: TypeName.nil
        case .boolean: TypeName.boolean
        case .integer: TypeName.integer
        case .longInteger: TypeName.longInteger
        case .float: TypeName.float
        case .string: TypeName.string
        case .symbol: TypeName.symbol
        case .keyword: TypeName.keyword
        case .regex: TypeName.regex
        case .list: TypeName.list
        case .map: TypeName.map
        case .set: TypeName.set
        case .builtin, .function: TypeName.function
        case .connector(let call): "(\(call.name) …)"
        }
    }

    /// A description for error messages: the value if it is a number, and otherwise its type.
    var foundText: String {
        switch self {
        case .integer(let value): "\(value)"
        case .longInteger(let digits): digits
        case .float(let value): FloatText.text(of: value)
        case .connector: "a source or sink"
        default: self.typeName
        }
    }

    /// The text of a string, symbol or keyword, which are interchangeable as option values.
    package var optionText: String? {
        switch self {
        case .string(let bytes): String(decoding: bytes, as: UTF8.self)
        case .symbol(let name), .keyword(let name): name
        default: nil
        }
    }
}
