internal import MarbleArrow
internal import MarbleFlight
internal import MarblePostgresValues
internal import MarbleSQLService

/// A prepared statement or a portal.
protocol NamedObject: AnyObject {
    static var noun: String { get }
    static var countMax: Int { get }
    static var states: (missing: SQLState, duplicate: SQLState) { get }
    /// The size of what the client has sent for it.
    var byteCount: Int { get }
    /// An estimate of what it keeps in memory, apart from a result.
    var memoryByteCount: Int { get }
}

extension WireStatement {
    var memoryByteCount: Int {
        // The other kinds may keep tokens or an enclosed statement.
        let copyCount = if case .sql = kind { 3 } else { 16 }
        return 1024 + copyCount * byteCount + 384
            * (parameterTypes.count + (schema?.fields.count ?? 0))
    }
}

extension Portal {
    /// A portal has the client's values, their columns, and a request with those and the text.
    var memoryByteCount: Int {
        1024 + 2 * (byteCount + (ticket?.parameters?.byteCount ?? 0)) + 256 * parameters.count
    }
}

/// A connection's objects of one kind, within limits. The one with the empty name is replaced by the next.
struct NamedObjects<Object: NamedObject> {
    private static var byteCountMax: Int { 64 << 20 }

    private var unnamed: Object? { didSet { unnamedReservation = nil } }
    private var unnamedReservation: MemoryReservation?
    private var reservations: [String: MemoryReservation] = [:]
    private(set) var named: [String: Object] = [:]
    private var byteCount: Int = 0

    subscript(name: String) -> Object? { name.isEmpty ? unnamed : named[name] }

    func find(_ name: String) throws(WireError) -> Object {
        if let object = self[name] { return object }
        throw WireError(Object.states.missing, "\(Object.noun) \"\(name)\" does not exist")
    }

    mutating func add(_ object: Object, as name: String, reservation: MemoryReservation?)
        throws(WireError)
    {
        guard !name.isEmpty else {
            unnamed = object
            return unnamedReservation = reservation
        }
        guard named[name] == nil else {
            throw WireError(Object.states.duplicate, "\(Object.noun) \"\(name)\" already exists")
        }
        let total = byteCount + name.utf8.count + object.byteCount
        guard named.count < Object.countMax, total <= Self.byteCountMax else {
            throw WireError(
                .programLimitExceeded,
                "a connection is limited to \(Object.countMax) \(Object.noun)s with a total of \(Self.byteCountMax >> 20) MiB; close some of them"
            )
        }
        (named[name], byteCount) = (object, total)
        reservations[name] = reservation
    }

    mutating func remove(_ name: String) {
        guard !name.isEmpty else { return unnamed = nil }
        guard let index = named.index(forKey: name) else { return }
        let (stored, object) = named.remove(at: index)
        reservations[name] = nil
        byteCount -= stored.utf8.count + object.byteCount
    }

    /// Removes an object that must exist, or with nil all that have a name.
    mutating func close(_ name: String?) throws(WireError) {
        guard let name else { return (named, reservations, byteCount) = ([:], [:], 0) }
        _ = try find(name)
        remove(name)
    }

    mutating func removeAll(where isRemoved: (Object) -> Bool) {
        if unnamed.map(isRemoved) == true { unnamed = nil }
        for (name, object) in named where isRemoved(object) { remove(name) }
    }
}
