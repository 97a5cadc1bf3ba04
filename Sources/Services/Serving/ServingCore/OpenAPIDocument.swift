package import Engine
internal import FluentSyntax
internal import WireFormat

/// The OpenAPI 3.0 description of a service's routes.
package enum OpenAPIDocument {
    package static func text(of service: ServiceDefinition) -> String {
        var paths: [(template: String, methods: [JSONValue.Member])] = []
        for route in service.routes {
            var names: [String] = []
            let parts = route.pattern.segments.map { segment -> String in
                if case .literal(let text) = segment { return String(decoding: text, as: UTF8.self) }
                if case .parameter(let name) = segment { names.append(name) } else { names.append("rest") }
                return "{\(names[names.count - 1])}"
            }
            let template = "/" + parts.joined(separator: "/")
            let method = JSONValue.Member(route.method.lowercased(), self.operation(route.method, parameters: names))
            guard let index = paths.firstIndex(where: { $0.template == template }) else {
                paths.append((template, [method]))
                continue
            }
            if !paths[index].methods.contains(where: { $0.name == method.name }) { paths[index].methods.append(method) }
        }
        return JSONValue([
            "openapi": .string("3.0.3"),
            "info": JSONValue(["title": .string(service.name), "version": .string("1")]),
            "paths": .object(paths.map { JSONValue.Member($0.template, .object($0.methods)) }),
        ]).text
    }

    private static func operation(_ method: String, parameters: [String]) -> JSONValue {
        let content = JSONValue(["application/json": JSONValue(["schema": .object([])])])
        let described = parameters.map { name in
            JSONValue([
                "name": .string(name), "in": .string("path"), "required": .boolean(true),
                "schema": JSONValue(["type": .string("string")]),
            ])
        }
        return JSONValue([
            "parameters": described.isEmpty ? nil : .array(described),
            "requestBody": ["POST", "PUT", "PATCH"].contains(method) ? JSONValue(["content": content]) : nil,
            "responses": JSONValue([
                "default": JSONValue(["description": .string("The value that the handler returns.")])
            ]),
        ])
    }
}
