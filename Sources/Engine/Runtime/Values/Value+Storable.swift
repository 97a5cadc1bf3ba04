extension Value {
    /// The tag of the first nested value that cannot be stored or written, or nil if there is none.
    var firstUnstorable: Tag? {
        switch self.tag {
        case .nil, .boolean, .integer, .longInteger, .float, .string, .symbol, .keyword: return nil
        case .function, .builtin, .regex, .stream, .handle: return self.tag
        case .list, .set: return Self.firstUnstorable(in: self.elements)
        case .map: return Self.firstUnstorable(in: self.pairs)
        }
    }

    private static func firstUnstorable(in elements: Elements) -> Tag? {
        for index in 0..<elements.count {
            if let tag = elements[index].firstUnstorable { return tag }
        }
        return nil
    }
}
