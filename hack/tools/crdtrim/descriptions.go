package main

// podDescriptionLevels is the maximum depth below a pod spec at which descriptions are preserved. Two levels cover
// pod, container and volume fields. Three levels would exceed the size limit of client-side apply.
const podDescriptionLevels = 2

// trimPodDescriptions removes the descriptions that are nested too deeply in a pod spec or a pod spec patch.
func trimPodDescriptions(node any) {
	walk(node, func(m map[string]any) {
		if nestedField(m, "properties", "containers") != nil && nestedField(m, "properties", "volumes") != nil {
			dropDescriptionsBelow(m, podDescriptionLevels)
		}
	})
}

// dropDescriptionsBelow removes the descriptions of fields nested more than the given number of levels deep. It also
// removes the descriptions of list items and map values, which duplicate the description of the parent field.
func dropDescriptionsBelow(node any, levels int) {
	schema, _ := node.(map[string]any)
	if levels < 0 {
		delete(schema, "description")
	}
	for _, key := range []string{"items", "additionalProperties"} {
		if element, ok := schema[key].(map[string]any); ok {
			delete(element, "description")
			dropDescriptionsBelow(element, levels)
		}
	}
	properties, _ := schema["properties"].(map[string]any)
	for _, property := range properties {
		dropDescriptionsBelow(property, levels-1)
	}
}

// metadataDescriptions describes the fields of embedded object metadata, for which controller-gen generates no descriptions.
var metadataDescriptions = map[string]string{
	"annotations": "annotations are added to the objects that are created from the template.",
	"labels":      "labels are added to the objects that are created from the template.",
	"finalizers":  "finalizers must be removed before an object is deleted. They are ignored for the JobSet and in patches.",
	"name":        "name is the object's name. It is ignored for JobSets, Jobs and pods, whose names are generated.",
	"namespace":   "namespace has no effect. Objects are created in the TrainJob's namespace.",
}

// describeMetadata adds metadataDescriptions to all embedded object metadata.
func describeMetadata(node any) {
	walk(node, func(m map[string]any) {
		for name, description := range metadataDescriptions {
			if property, ok := nestedField(m, "properties", "metadata", "properties", name).(map[string]any); ok {
				property["description"] = description
			}
		}
	})
}
