/* The .proto files as a FileDescriptorSet, for server reflection; made by embed. */
#ifndef FL_GATEWAY_DESCRIPTORS_H
#define FL_GATEWAY_DESCRIPTORS_H

#include <stddef.h>
#include <stdint.h>

extern const uint8_t fl_descriptors[];
extern const size_t fl_descriptors_len;

#endif
