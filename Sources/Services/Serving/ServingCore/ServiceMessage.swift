package import FluentSyntax
internal import WireFormat

/// A service instance, as announced by its node.
package struct AnnouncedInstance: Hashable, Sendable {
    package enum State: String, Codable, Sendable {
        /// The instance is binding its port or waiting for the first results of its health checks.
        case starting
        case healthy
        case unhealthy
        /// The instance's program is being replaced.
        case draining
        /// The instance cannot serve, for example because its port is in use.
        case failed
    }

    package var service: String
    package var job: UInt64

    /// A revision number that increases as the program's top-level code adds definitions.
    package var revision: Int64 = 0
    package var state: State

    /// The reason why the instance is in the `failed` state, or an empty string.
    package var problem = ""

    /// A map from each operation's name to whether the operation is idempotent.
    package var operations: [String: Bool] = [:]

    /// The URL of the instance's listener, or an empty string if it has none.
    package var address = ""

    package init(service: String, job: UInt64, state: State) {
        (self.service, self.job, self.state) = (service, job, state)
    }
}

/// A node's list of the service instances that it hosts.
///
/// It is sent after every change and once a second.
package struct Announcement: Hashable, Sendable {
    /// A value that changes whenever the node's process restarts.
    package var incarnation: UInt64

    /// The identifier of the node's machine and network namespace.
    ///
    /// Nodes with the same value share one port space.
    package var network = ""
    package var ports: [UInt16] = []
    package var instances: [AnnouncedInstance]

    package init(incarnation: UInt64, instances: [AnnouncedInstance]) {
        (self.incarnation, self.instances) = (incarnation, instances)
    }
}

/// A remote call to a service operation.
package struct RemoteCall: Hashable, Sendable {
    package var service: String
    package var operation: String

    /// The arguments, as an encoded list.
    package var arguments: [UInt8]

    /// The caller's job ID.
    ///
    /// A draining instance still accepts calls from its own job.
    package var job: UInt64 = 0

    /// The nesting depth, that is, the number of calls in the chain that led to this call.
    package var depth: UInt8 = 0
    package var traceparent = ""

    package init(service: String, operation: String, arguments: [UInt8]) {
        (self.service, self.operation, self.arguments) = (service, operation, arguments)
    }

    package var name: String { "\(self.service)/\(self.operation)" }
}

package enum CallReply: Hashable, Sendable {
    case value([UInt8])
    case failure(CallFailure)
    /// The operation did not start, so the call may be sent elsewhere.
    case refused(isOverloaded: Bool)
    /// The program stopped while the operation was running.
    case interrupted
}

/// A message between the service hosts of two nodes; it may be lost, but is never duplicated.
package enum ServiceMessage: Hashable, Sendable {
    case announcement(Announcement)
    /// A request from a newly started node for the announcements of the other nodes.
    case greeting
    /// A call to a service operation.
    ///
    /// The timeout is a duration instead of a deadline, because node clocks differ.
    case call(id: UInt64, RemoteCall, timeoutMilliseconds: Int64)
    case reply(id: UInt64, CallReply)

    /// The longest timeout that a node accepts, which is about two years.
    private static let timeoutLimit = 1 << 36

    package var encoded: [UInt8] {
        var writer = MessageWriter(capacity: 256)
        switch self {
        case .announcement(let announcement):
            writer.write(0 as UInt8)
            announcement.write(to: &writer)
        case .greeting: writer.write(1 as UInt8)
        case .call(let id, let call, let timeout):
            writer.write(2 as UInt8)
            writer.write(id)
            for text in [call.service, call.operation, call.traceparent] { writer.write(text) }
            writer.write(call.arguments)
            writer.write(call.job)
            writer.write(call.depth)
            writer.write(timeout)
        case .reply(let id, let reply):
            writer.write(3 as UInt8)
            writer.write(id)
            reply.write(to: &writer)
        }
        return writer.bytes
    }

    /// Decodes a message, or returns nil if the bytes are invalid.
    ///
    /// Later versions may append fields.
    package init?(_ bytes: [UInt8]) {
        var reader = MessageReader(bytes)
        do throws(MessageError) {
            switch try reader.read(UInt8.self) {
            case 0: self = .announcement(try Announcement(from: &reader))
            case 1: self = .greeting
            case 2:
                let id = try reader.read(UInt64.self)
                let (service, operation, traceparent) = try (reader.readText(), reader.readText(), reader.readText())
                var call = RemoteCall(service: service, operation: operation, arguments: try reader.readBytes())
                (call.job, call.depth, call.traceparent) = (try reader.read(), try reader.read(), traceparent)
                self = .call(id: id, call, timeoutMilliseconds: Int64(try reader.readCount(limit: Self.timeoutLimit)))
            case 3: self = .reply(id: try reader.read(), try CallReply(from: &reader))
            default: return nil
            }
        } catch {
            return nil
        }
    }
}

extension Announcement {
    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(self.incarnation)
        writer.write(self.network)
        writer.write(self.ports) { port, writer in writer.write(port) }
        writer.write(self.instances) { instance, writer in
            for text in [instance.service, instance.state.rawValue, instance.problem, instance.address] {
                writer.write(text)
            }
            writer.write(instance.job)
            writer.write(instance.revision)
            writer.write(instance.operations.sorted { $0.key < $1.key }) { operation, writer in
                writer.write(operation.key)
                writer.write(operation.value)
            }
        }
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        (self.incarnation, self.network) = (try reader.read(), try reader.readText())
        self.ports = try reader.readArray { reader throws(MessageError) in try reader.read() }
        self.instances = try reader.readArray { reader throws(MessageError) in
            let service = try reader.readText()
            var instance = AnnouncedInstance(
                service: service,
                job: 0,
                state: .init(rawValue: try reader.readText()) ?? .unhealthy
            )
            (instance.problem, instance.address) = (try reader.readText(), try reader.readText())
            (instance.job, instance.revision) = (try reader.read(), try reader.read())
            let operations = try reader.readArray { reader throws(MessageError) in
                (try reader.readText(), try reader.readFlag())
            }
            instance.operations = Dictionary(operations) { $1 }
            return instance
        }
    }
}

extension CallReply {
    fileprivate func write(to writer: inout MessageWriter) {
        switch self {
        case .value(let bytes):
            writer.write(0 as UInt8)
            writer.write(bytes)
        case .failure(let failure):
            writer.write(1 as UInt8)
            writer.write(failure.kind.rawValue)
            writer.write(failure.message)
        case .refused(let isOverloaded):
            writer.write(2 as UInt8)
            writer.write(isOverloaded)
        case .interrupted: writer.write(3 as UInt8)
        }
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        switch try reader.read(UInt8.self) {
        case 0: self = .value(try reader.readBytes())
        case 1:
            self = .failure(
                CallFailure(CallFailure.Kind(rawValue: try reader.readText()) ?? .failed, try reader.readText())
            )
        case 2: self = .refused(isOverloaded: try reader.readFlag())
        default: self = .interrupted
        }
    }
}
