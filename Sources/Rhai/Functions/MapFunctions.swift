/// The built-in script functions for object maps.
extension NativeFunctions {
    static let maps: [NativeFunction] = [
        NativeFunction("len", .map) { map, _, _ in .int(Int64(map.object.count)) },
        NativeFunction("is_empty", .map) { map, _, _ in .bool(map.object.isEmpty) },
        NativeFunction("contains", .map, [.string]) { map, others, _ in .bool(map.object[others[0].string] != nil) },
        NativeFunction("get", .map, [.string]) { map, others, _ in map.object[others[0].string] ?? .unit },
        NativeFunction("keys", .map) { map, _, _ in .array(map.object.items.map { .string($0.key) }) },
        NativeFunction("values", .map) { map, _, _ in .array(map.object.items.map(\.value)) },
        NativeFunction("to_json", .map) { map, _, _ in
            var text = ""
            map.writeJSON(to: &text)
            return .string(text)
        },
        changeMap("set", [.string, .any]) { map, others, _ in
            map[others[0].string] = others[1]
            return .unit
        },
        changeMap("clear") { map, _, _ in
            map = ScriptMap()
            return .unit
        },
        changeMap("remove", [.string]) { map, others, _ in map.remove(others[0].string) ?? .unit },
        changeMap("mixin", [.map]) { map, others, _ in
            map.merge(others[0].object)
            return .unit
        },
        changeMap("fill_with", [.map]) { map, others, _ in
            map.fill(from: others[0].object)
            return .unit
        },
        NativeFunction("map", .map, [.callable]) { map, others, call in
            let pointer = call.pointer(others[0])
            var results = ScriptMap()
            for (key, value) in map.object.items {
                var item = value
                results[key] = try call.apply(pointer, to: &item, [.string(key)], place: 1)
            }
            return .map(results)
        },
        NativeFunction("filter", .map, [.callable]) { map, others, call in
            .map(try divide(map.object, call.pointer(others[0]), call).chosen)
        },
        changeMap("drain", [.callable]) { map, others, call in
            let parts = try divide(map, call.pointer(others[0]), call)
            map = parts.others
            return .map(parts.chosen)
        },
        changeMap("retain", [.callable]) { map, others, call in
            let parts = try divide(map, call.pointer(others[0]), call)
            map = parts.chosen
            return .map(parts.others)
        },
    ]

    private static func changeMap(
        _ name: String, _ others: [ScriptKinds] = [],
        _ body: @escaping @Sendable (inout ScriptMap, [ScriptValue], NativeCall) throws -> ScriptValue
    ) -> NativeFunction {
        NativeFunction(name, .map, others, changes: true) { value, others, call in
            try value.changeMap { (map: inout ScriptMap) throws -> ScriptValue in try body(&map, others, call) } ?? .unit
        }
    }

    private static func divide(
        _ map: ScriptMap, _ pointer: FunctionPointer, _ call: NativeCall
    ) throws(Unwind) -> (chosen: ScriptMap, others: ScriptMap) {
        var parts = (chosen: ScriptMap(), others: ScriptMap())
        for (key, value) in map.items {
            var item = value
            if try call.apply(pointer, to: &item, [.string(key)], place: 1).truth {
                parts.chosen[key] = item
            } else {
                parts.others[key] = item
            }
        }
        return parts
    }
}
