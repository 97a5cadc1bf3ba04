internal import FluentSyntax

extension Value {
    /// The name of this value's type, as shown in error messages.
    package var typeName: String { self.dataForm?.noun ?? self.tag.typeName }
}

extension Value.Tag {
    /// The name of this type, as shown in error messages.
    package var typeName: String {
        switch self {
        case .nil: TypeName.nil
        case .boolean: TypeName.boolean
        case .integer: TypeName.integer
        case .float: TypeName.float
        case .longInteger: TypeName.longInteger
        case .string: TypeName.string
        case .symbol: TypeName.symbol
        case .keyword: TypeName.keyword
        case .list, .stream: TypeName.list
        case .map: TypeName.map
        case .set: TypeName.set
        case .function, .builtin: TypeName.function
        case .regex: TypeName.regex
        case .handle: TypeName.handle
        }
    }
}
