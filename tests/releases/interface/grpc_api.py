"""The calls and messages of a tree, as protoc sees them."""
import subprocess

from google.protobuf.descriptor_pb2 import FileDescriptorSet


def type_facts(scope, messages, enums):
    for enum in enums:
        yield from (f"proto {scope}{enum.name}.{value.name} = {value.number}" for value in enum.value)
    for message in messages:
        name = scope + message.name
        for field in message.field:
            kind = "repeated " * (field.label == field.LABEL_REPEATED) + "optional " * field.proto3_optional
            yield f"proto {name}.{field.name}: {kind}{field.type_name or field.Type.Name(field.type)}"
            yield f"binary proto {name}.{field.name} = {field.number}"
        for reserved in message.reserved_range:
            yield from (f"binary proto {name} reserves {number}" for number in range(reserved.start, reserved.end))
        yield from type_facts(f"{name}.", message.nested_type, message.enum_type)


def facts(source, _build, scratch):
    subprocess.run(["protoc", f"-I{source}/proto", f"-o{scratch}/descriptors", *source.glob("proto/**/*.proto")],
                   check=True)
    for file in FileDescriptorSet.FromString((scratch / "descriptors").read_bytes()).file:
        yield from (f"proto {file.name} {option.name} {value}" for option, value in file.options.ListFields())
        yield from type_facts("", file.message_type, file.enum_type)
        for service in file.service:
            for call in service.method:
                yield (f"proto {service.name}/{call.name}({'stream ' * call.client_streaming}{call.input_type}) "
                       f"{'stream ' * call.server_streaming}{call.output_type}")
