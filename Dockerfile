# Builds the controller image. `make image` builds an equivalent image without Docker.
# For a multi-platform build:
#
#   docker buildx build --platform linux/amd64,linux/arm64 \
#     --build-arg VERSION=v0.1.0 --build-arg REVISION=$(git rev-parse HEAD) \
#     --build-arg BUILD_DATE=$(TZ=UTC git log -1 --format=%cd --date=format-local:%Y-%m-%dT%H:%M:%SZ) \
#     --tag trainjob-controller:v0.1.0 .

# Cross-compile on the build platform.
FROM --platform=$BUILDPLATFORM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY apis apis
COPY cmd cmd
COPY generated generated
COPY pkg pkg
COPY LICENSE ./
COPY hack/licenses.sh hack/
ARG TARGETOS TARGETARCH
# Must start with a semantic version such as v1.2.3, because the metrics library parses it.
ARG VERSION=v0.0.0
ARG REVISION=
ARG BUILD_DATE=
RUN CGO_ENABLED=0 GOOS=$TARGETOS GOARCH=$TARGETARCH go build -trimpath -buildvcs=false \
    -ldflags "-s -w -X k8s.io/component-base/version.gitVersion=$VERSION -X k8s.io/component-base/version.gitCommit=$REVISION -X k8s.io/component-base/version.buildDate=$BUILD_DATE" \
    -o /trainjob-controller ./cmd/trainjob-controller
RUN GOOS=$TARGETOS GOARCH=$TARGETARCH hack/licenses.sh ./cmd/trainjob-controller >/LICENSE

# The controller needs no base image: it uses the mounted cluster CA, a numeric user, and no time zone data.
FROM scratch
ARG VERSION=v0.0.0
ARG REVISION=
LABEL org.opencontainers.image.title=trainjob-controller \
      org.opencontainers.image.version=$VERSION \
      org.opencontainers.image.revision=$REVISION \
      org.opencontainers.image.licenses=Apache-2.0
COPY --from=build --chmod=0555 /trainjob-controller /trainjob-controller
COPY --from=build --chmod=0444 /LICENSE /LICENSE
USER 65532:65532
ENTRYPOINT ["/trainjob-controller"]
