# The toolchains and libraries for `make run`, and for pip and npm from git, on any Linux and without root:
#
#   micromamba create -y -f environment.yml
#   micromamba run -n fencelock make run
#
# Meson downloads and builds libraft and llhttp (subprojects/). conda-forge has neither Go 1.27 nor Maven 3.10 yet.
name: fencelock
channels:
  - conda-forge
  - nodefaults
dependencies:
  - gcc =16
  - binutils
  - python =3.15
  - openjdk =25
  - nodejs =26
  - make
  - meson >=1.0
  - ninja
  - pkg-config
  - jansson
  - libhiredis
  - libnghttp2 >=1.52
  - libprotobuf # protoc
  - libuv >=1.44
  - openssl >=3.0
  - protobuf-c >=1.4
  - zlib
  - pip
