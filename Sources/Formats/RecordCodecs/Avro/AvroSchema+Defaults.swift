package import Columns

extension AvroSchema {
    /// Returns the JSON text of each default value other than null, by the names of the fields that lead to it.
    package func defaultValues() throws(QueryError) -> [[String]: [UInt8]] {
        let resolver = AvroResolver(writer: self, reader: self, isStrict: false)
        defer { extendLifetime(resolver) }
        var values: [[String]: [UInt8]] = [:]
        var pending = [(self.root, SQLType.structure(try self.fields().map { .init($0.name, $0.type) }), [String]())]
        while self[self.root].kind == .record, let (index, type, path) = pending.popLast() {
            guard let element = type.children.last, let node = self.nonNullBranches(of: index).first else { continue }
            guard let members = type.members else {
                pending.append((self[node].children[0], element, path))
                continue
            }
            for (position, (member, child)) in zip(members, self[node].children).enumerated() {
                pending.append((child, member.type, path + [member.name]))
                let step = AvroStep(child, of: self)
                // An invalid default value is treated as a missing one.
                guard let encoded = self.encodedDefault(of: position, in: node),
                    let raw = try? AvroScan.rows(of: Column(.bytes, [encoded]), [step], resolver.layout).first,
                    let value = try? resolver.conversion(step, nil, to: member.type, name: member.name)(raw),
                    case .bytes(let json) = try TextConversion.json(value, member.type)[0]
                else { continue }
                values[path + [member.name]] = json
            }
        }
        return values
    }
}
