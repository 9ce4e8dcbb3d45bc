<?xml version="1.0"?>
<resource-agent name="compose" version="1.0">
<version>1.1</version>
<longdesc lang="en">
Runs a Compose stack with Docker or Podman. The containers get no restart policy, so that only the
cluster starts them. An unhealthy one or a worker is restarted alone, and any other that is dead
fails the resource. It neither pulls nor builds images. `pcsx recipe app compose=FILE` creates this
resource together with a virtual IP, a health check and a mirror of its data, and pulls its images.
</longdesc>
<shortdesc lang="en">Containers of a Compose stack, with Docker or Podman</shortdesc>
<parameters>
<parameter name="file" required="1">
<longdesc lang="en">The Compose file on each node, and any override files, separated by commas.</longdesc>
<shortdesc lang="en">Compose files</shortdesc>
<content type="string"/>
</parameter>
<parameter name="project" required="1" unique-group="project">
<longdesc lang="en">Compose's project name. It identifies the containers, and begins the names of the
volumes, so another name means other volumes.</longdesc>
<shortdesc lang="en">Project name</shortdesc>
<content type="string"/>
</parameter>
<parameter name="engine">
<longdesc lang="en">docker, with Docker Compose 2, or podman, with podman-compose.</longdesc>
<shortdesc lang="en">Container engine</shortdesc>
<content type="select" default="docker"><option value="docker"/><option value="podman"/></content>
</parameter>
<parameter name="profiles">
<longdesc lang="en">The Compose profiles to enable, separated by commas.</longdesc>
<shortdesc lang="en">Profiles</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="env_file">
<longdesc lang="en">A file on each node that Compose reads instead of .env.</longdesc>
<shortdesc lang="en">Environment file</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="images">
<longdesc lang="en">Images that replace those in the file, as SERVICE=IMAGE, separated by commas.</longdesc>
<shortdesc lang="en">Images to deploy</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="volume_dir">
<longdesc lang="en">The mount point of a file system that moves with the stack. The volumes are
copied there at the next start, and are kept there.</longdesc>
<shortdesc lang="en">Directory of the named volumes</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="source">
<longdesc lang="en">The node whose named volumes are copied to volume_dir. Until that is done, the
stack starts on no other node.</longdesc>
<shortdesc lang="en">Node with the existing volumes</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="pins">
<longdesc lang="en">The digests to which a deploy has pinned the images, as IMAGE=REPOSITORY@DIGEST,
separated by commas.</longdesc>
<shortdesc lang="en">Pinned images</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="inputs">
<longdesc lang="en">Identifies the variables and secrets that a deploy has sent for Compose.</longdesc>
<shortdesc lang="en">Variables of the revision</shortdesc>
<content type="string" default=""/>
</parameter>
</parameters>
<actions>
<action name="start" timeout="300s"/>
<action name="stop" timeout="90s"/>
<action name="monitor" timeout="60s" interval="10s" depth="0"/>
<action name="validate-all" timeout="20s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
